node_environment = fs_environment
node_environment.set('TSAN_OPTIONS', node_tsan_options)

test('cluster mount', bash, args: files('everything.sh'), env: node_environment, depends: [walrusfs, walrus_tool],
  suite: 'fs', timeout: 300)
test('cluster mount through io_uring', bash, args: files('everything.sh'), env: uring_environment,
  depends: [walrusfs, walrus_tool], suite: 'long', timeout: 300)
