tool_tests += {
  'bench': [files('bench.sh'), ['plain', 'slow']],
  'bench small': [files('small.sh'), ['programs', 'extra']],
  'bench plots': [files('plots.sh'), ['programs', 'extra']],
  'bench without memory': [files('no_memory.sh'), ['plain', 'extra']],
}

fake_rocksdb = shared_module('fake-rocksdb', 'fake-peers/rocksdb.c', name_prefix: '', dependencies: threads)
peers_environment = environment()
peers_environment.set('WALRUS', walrus_tool.full_path())
peers_environment.set('FAKE_ROCKSDB', fake_rocksdb.full_path())
test('tools peers', find_program('bash'), args: [files('peers.sh')], env: peers_environment, depends: [walrus_tool, fake_rocksdb],
  suite: ['plain', 'slow'], timeout: 120)
test('tools peers, real', find_program('bash'), args: [files('peers.sh'), '--real'], env: peers_environment, depends: walrus_tool,
  suite: ['plain', 'slow'], timeout: 120)
if get_option('mount')
  test('mount bench', bash, args: [files('mount.sh'), have_cluster ? ['--cluster'] : []],
    env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS=' + walrus_tool.full_path()],
    depends: [walrusfs, bench_mounts, walrus_tool], suite: ['programs', 'slow'], timeout: 120)
endif
if have_kafka and get_option('mount')
  test('tools bench kafka', bash, args: files('kafka.sh'), env: tool_environment, depends: [walrus_tool, walrusfs], suite: ['plain', 'slow'],
    timeout: 180)
  test('tools bench space', bash, args: files('space.sh'), env: tool_environment, depends: [walrus_tool, walrusfs], suite: ['plain', 'slow'],
    timeout: 180)
endif
if have_cluster and get_option('mount')
  test('tools bench cluster', bash, args: files('cluster.sh'), env: tool_environment, depends: [walrus_tool, walrusfs], suite: ['plain', 'slow'],
    timeout: 180)
  test('tools bench cluster scale', bash, args: files('cluster_scale.sh'), env: tool_environment, depends: [walrus_tool, walrusfs],
    suite: ['plain', 'slow'], timeout: 300)
endif
