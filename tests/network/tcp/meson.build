tcp_environment = {
  'WALRUS': walrus_tool.full_path(),
  'WALRUS_CLI': walrus_cli.full_path(),
  'WALRUS_HAS_CLUSTER': have_cluster ? '1' : '0',
}
test('tcp protocol', python, args: ['-B', files('test_protocol.py')], env: tcp_environment,
  depends: [walrusfs, walrus_tool, walrus_cli], suite: 'programs', timeout: 300)

test('tcp connect', executable('test_connect', 'test_connect.c', include_directories: test_includes,
  dependencies: [service_dep, cmocka]), suite: 'unit')

test('tcp joined gets', executable('test_joined_gets', 'test_joined_gets.c', include_directories: test_includes,
  link_whole: consumer_rig, link_args: '-Wl,--wrap=walrus_cursor_acknowledge,--wrap=consumer_read',
  dependencies: [service_dep, cmocka]), suite: 'unit')

if have_cluster
  test('tcp tls', executable('test_tls', 'test_tls.c', link_whole: control_rig, include_directories: test_includes,
    dependencies: [service_dep, cmocka]), args: walrus_cli, suite: ['unit', 'threads'], timeout: 120)
endif

if not have_cluster
  test('tcp without clusters', python, args: files('test_without_cluster.py'), env: tcp_environment,
    depends: [walrusfs, walrus_tool, walrus_cli], suite: 'programs')
endif

test('tcp local users', python, args: ['-B', files('test_local_users.py')], env: tcp_environment,
  depends: [walrusfs, walrus_tool], suite: 'programs', timeout: 300)
