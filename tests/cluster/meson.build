subdir('faults')
subdir('mount')
