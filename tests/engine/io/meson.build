plain_tests += {
  'io': files('test_io.c'),
  'io_backends': files('test_io_backends.c'),
  'io_overlay': files('test_io_overlay.c'),
  'planted_files': files('test_planted_files.c'),
}
