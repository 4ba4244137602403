promises_wrapped = ['UvOsIoDestroy', 'applier_backlog_bytes', 'applier_save',
  'discover_cluster', 'discover_later_roster', 'discover_none',
  'fdatasync', 'fsync', 'generation_freeze', 'held_point_check', 'image_release', 'image_share', 'parallel_run',
  'peer_call_leader', 'peer_port_borrow', 'peer_port_return', 'points_leave_log', 'points_use_log',
  'pthread_cond_clockwait', 'raft_check_closed',
  'recovery_call', 'refound_check', 'replica_start_thread', 'replica_wait',
  'replicated_command', 'status_fetch',
  'walrus_log_info', 'walrus_point_source_close', 'walrus_point_source_open', 'walrus_scrub_step']
test('cluster promises', executable('test_promises', 'calls.c', 'enrolling.c', 'following.c', 'leading.c',
    'recovering.c', 'rig.c', 'scrubbing.c', 'serving.c', 'starting.c', 'surveying.c', '../scripted_node.c',
    link_args: '-Wl,--wrap=' + ',--wrap='.join(promises_wrapped), dependencies: [service_dep, cmocka]),
  suite: 'unit')
