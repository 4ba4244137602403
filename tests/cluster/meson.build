test('cluster raft files', executable('test_raft_files', 'test_raft_files.c', dependencies: [service_dep, cmocka]), suite: 'unit')
foreach name, more : {'guards': [], 'snapshots': [], 'slowness': [], 'stalls': [], 'truncations': 'scripted_pool.c',
  'interleavings': 'scripted_pool.c', 'full_disk': 'scripted_pool.c'}
  test('cluster raft ' + name, executable('test_raft_' + name, 'test_raft_' + name + '.c', 'scripted_node.c', more,
    link_args: ['-Wl,--wrap=applier_save', '-Wl,--wrap=applier_backlog_bytes'], dependencies: [service_dep, cmocka]), suite: 'unit')
endforeach
test('cluster peer server', executable('test_peer_server', 'test_peer_server.c', link_args: '-Wl,--wrap=status_gather',
  dependencies: [service_dep, cmocka]), suite: 'unit')

test('cluster member change',
  executable('test_member_change', 'test_member_change.c', dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster admin', executable('test_admin', 'test_admin.c', link_args: '-Wl,--wrap=replica_wait',
  dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster conversion', executable('test_conversion', 'test_conversion.c',
  link_args: '-Wl,--wrap=peer_port_borrow,--wrap=peer_port_return,--wrap=outbox_has_begun,--wrap=replicated_command',
  dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster monitor', executable('test_monitor', 'test_monitor.c', dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster replica state',
  executable('test_replica_state', 'test_replica_state.c', dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster recovery plan',
  executable('test_recovery_plan', 'test_recovery_plan.c', dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster digest', executable('test_digest', 'test_digest.c', dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster census', executable('test_census', 'test_census.c', dependencies: [service_dep, cmocka]), suite: 'unit')
test('cluster runner',
  executable('test_runner_step', 'test_runner_step.c', dependencies: [service_dep, cmocka]), suite: 'unit')
pause_at_identity = shared_module('pause_at_identity', 'pause_at_identity.c', override_options: ['b_sanitize=none'])
test('cluster raft check', executable('test_raft_check', 'test_raft_check.c', dependencies: [service_dep, cmocka]), suite: 'unit')

subdir('faults')
subdir('mount')
subdir('node')
subdir('promises')
subdir('shard_data')
subdir('watch')
