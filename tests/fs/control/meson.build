mount_tests += {
  'backup': [files('backup.sh'), 'asan'],
  'backup reading': [files('backup_reading.sh'), 'asan'],
  'backup restart': [files('backup_restart.sh'), 'asan'],
  'socket': [files('socket.sh'), 'asan'],
  'ways': [files('ways.sh'), 'asan'],
}

test('mount both ways', python, args: [files('both_ways.py')], env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'long',
  timeout: 300)
