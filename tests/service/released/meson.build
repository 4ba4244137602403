test('service released bytes', executable('test_released_bytes', 'test_released_bytes.c', 'print_digests.c',
  'print_operations.c', 'print_rows.c', dependencies: [service_dep, cmocka]),
  args: files('released_bytes.txt'), suite: 'unit')
