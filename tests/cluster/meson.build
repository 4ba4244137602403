test('cluster raft files', executable('test_raft_files', 'test_raft_files.c', dependencies: [service_dep, cmocka]), suite: 'unit')

subdir('faults')
subdir('mount')
subdir('shard_data')
