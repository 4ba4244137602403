test('mount tail_arguments unit', executable('test_tail_arguments', 'test_tail_arguments.c',
  include_directories: test_includes, dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
