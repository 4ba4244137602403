mount_tests += {
  'descriptors': [files('descriptors.sh'), 'programs'],
  'own_paths': [files('own_paths.sh'), 'programs'],
  'sandboxed_readers': [files('sandboxed_readers.sh'), 'programs'],
  'unmount_during_event': [files('unmount_during_event.sh'), 'plain'],
}
test('mount lost_files', python, args: ['-B', files('lost_files.py'), 'Mount', microhttpd.found() and have_cluster ? ['Server'] : []],
  env: fs_environment, depends: [walrusfs, walrus_tool], suite: ['programs', 'threads'], timeout: 300)
