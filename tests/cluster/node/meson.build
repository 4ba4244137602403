# The linker replaces all that surrounds a node. That does not work across link-time optimization.
if not get_option('b_lto')
  node_wraps = []
  foreach name : ['applier_save', 'backup_part_check', 'backup_points_offer', 'backup_points_revoke_again',
      'client_create', 'clock_gettime', 'courier_end', 'courier_send', 'directory_find', 'directory_offer', 'fsync',
      'gateway_add_shard', 'gateway_remove_shard', 'gateway_start', 'reconciler_check_names',
      'reconciler_copy_missing_groups', 'reconciler_copy_revocations', 'reconciler_copy_settings', 'layout_read',
      'layout_update', 'nanosleep', 'outbox_has_begun', 'outbox_is_stalled', 'outbox_stall', 'outbox_stop',
      'overview_commit_level', 'overview_upgrade', 'parallel_run', 'peer_call', 'peer_call_leader', 'peer_dial',
      'peer_dial_briefly', 'peer_port_borrow', 'peer_port_return', 'peer_port_start', 'points_leave_log',
      'points_use_log', 'pthread_cond_clockwait', 'refound_find_nodes', 'replica_open', 'replica_start_thread',
      'replica_view', 'replicated_command', 'restored_part_check', 'restored_part_prepare',
      'restored_part_raise_floor', 'restored_part_skip_ids', 'router_attach', 'router_detach', 'router_hand_over',
      'router_open', 'service_close', 'service_listen', 'service_log_info', 'service_log_info_with',
      'service_lookup_with', 'service_namespace_create', 'service_offer', 'service_request', 'service_space_info',
      'service_undo_info', 'shared_retention_end', 'shared_retention_offer', 'shared_retention_tend', 'status_describe']
    node_wraps += '-Wl,--wrap=' + name
  endforeach
  test('cluster node', executable('test_node', 'test_node.c', 'mock_node.c', 'stand_ins.c', 'stand_in_peers.c',
    'conversion.c', 'manager.c', 'placement.c', 'requests.c', 'start.c', 'runner.c', 'stored.c', link_args: node_wraps,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endif
