test('mount shared inode', python, args: ['-B', files('shared_inode.py')], env: fs_environment,
  depends: [walrusfs, walrus_tool], suite: ['programs', 'threads'], timeout: 180)
