mount_tests += {
  'everyday programs': [[files('everyday.sh'), 'common'], 'programs', 'plain'],
}
everyday_environment = {'WALRUSFS': walrusfs.full_path(), 'WALRUS': walrus_tool.full_path()}
test('mount everyday programs, extra', bash, args: [files('everyday.sh'), 'extra'], env: everyday_environment,
  depends: [walrusfs, walrus_tool], suite: ['plain', 'extra'], timeout: 300)
if have_cluster
  test('mount everyday programs remotely', bash, args: [files('everyday.sh'), 'all'],
    env: everyday_environment + {'WALRUS_TEST_REMOTE': '1'}, depends: [walrusfs, walrus_tool], suite: ['plain', 'slow'], timeout: 600)
  test('mount everyday programs on a cluster', python, args: ['-B', files('cluster.py')], env: everyday_environment,
    depends: [walrusfs, walrus_tool], suite: ['plain', 'slow'], timeout: 600)
endif
