# The control socket, with a server in the test's own process.
control_rig = static_library('test-control-rig', 'control_rig.c',
  include_directories: test_includes, dependencies: [service_dep, cmocka])
foreach name : ['control', 'control_fuzz', 'control_handover', 'control_message', 'operations']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', link_whole: control_rig,
    c_args: have_cluster and name == 'control_message' ? ['-DTEST_PEERS'] : [],
    include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
endforeach
