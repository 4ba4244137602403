plain_tests += {
  'checksum': files('test_checksum.c'),
  'values': files('test_values.c'),
}
