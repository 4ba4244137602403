subdir('text')
subdir('control')
subdir('core')
