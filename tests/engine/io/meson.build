plain_tests += {
  'io': files('test_io.c'),
  'io_backends': files('test_io_backends.c'),
  'io_overlay': files('test_io_overlay.c'),
  'lost_files': files('test_lost_files.c'),
  'planted_files': files('test_planted_files.c'),
}
test('populator', executable('test_populator', 'test_populator.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'mmap'}, suite: ['unit', 'threads'], timeout: 120)
