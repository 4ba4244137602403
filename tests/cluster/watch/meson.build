# The rig stands in for the clock and the peers, and each file for what its subject calls.
watch_wraps = []
foreach name : ['clock_gettime', 'nanosleep', 'replica_wait', 'say', 'status_fetch', 'peer_dial', 'peer_close',
    'peer_call', 'peer_send', 'peer_try_receive', 'entry_sums_read', 'topic_list_renew', 'walrus_point_merge',
    'link_read_some', 'link_write_frame', 'replica_leader', 'listener_start', 'listener_stop', 'peer_server_serve',
    'applier_create', 'applier_start', 'applier_stop', 'discover_standing', 'enroll_identify', 'enroll_join',
    'enroll_settle', 'monitor_start', 'monitor_stop', 'raft_loop_create', 'raft_loop_free', 'raft_loop_join',
    'raft_loop_start', 'raft_loop_transport']
  watch_wraps += '-Wl,--wrap=' + name
endforeach
test('cluster watch', executable('test_watch', 'test_watch.c', 'comparisons.c', 'copies.c', 'forwarding.c',
  'healths.c', 'lives.c', 'rounds.c', 'starts.c', 'witnesses.c', link_args: watch_wraps,
  dependencies: [service_dep, cmocka]), suite: 'unit')
