test('mount last line', python, args: ['-B', files('last_line.py')], env: fs_environment,
  depends: [walrusfs, walrus_tool], suite: 'programs', timeout: 300)
