subdir('base')
subdir('text')
subdir('control')
subdir('conformance')
subdir('core')
subdir('consumer')
if not with_network
  subdir_done()
endif

subdir('released')
