test('cluster raft files', executable('test_raft_files', 'test_raft_files.c', dependencies: [service_dep, cmocka]), suite: 'unit')

node_tsan_options = 'halt_on_error=1:second_deadlock_stack=1:suppressions=' + meson.current_source_dir() / 'tsan.supp'

subdir('faults')
subdir('mount')
