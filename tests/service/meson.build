subdir('base')
subdir('text')
subdir('control')
subdir('conformance')
subdir('consumer')
subdir('core')
if not with_network
  subdir_done()
endif

subdir('released')
