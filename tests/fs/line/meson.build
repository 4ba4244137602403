mount_tests += {}
