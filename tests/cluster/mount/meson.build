test('cluster mount', bash, args: files('everything.sh'), env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: 'cluster', timeout: 300)
test('cluster mount through io_uring', bash, args: files('everything.sh'), env: uring_environment,
  depends: [walrusfs, walrus_tool], suite: 'long', timeout: 300)
