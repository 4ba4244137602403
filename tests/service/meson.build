subdir('text')
subdir('control')
subdir('conformance')
subdir('core')
