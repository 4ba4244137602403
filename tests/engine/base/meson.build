plain_tests += {
  'checksum': files('test_checksum.c'),
}
