# The protocol links without the service, because it does no I/O.
test('kafka group protocol', executable('test_group', 'test_group.c', '../../../service/kafka/groups/group.c',
  '../../../service/kafka/groups/member.c', include_directories: [test_includes, project_root],
  dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
