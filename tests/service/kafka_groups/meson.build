test('kafka group protocol', executable('test_group', 'test_group.c', include_directories: test_includes,
  dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
