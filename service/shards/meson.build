if have_cluster
  service_sources += files(
    'backup_cut.c',
    'backup_points.c',
    'balancer.c',
    'census.c',
    'cluster_node.c',
    'conversion.c',
    'directory.c',
    'directory_requests.c',
    'duties.c',
    'janitor_names.c',
    'janitor_settings.c',
    'letter_courier.c',
    'letters.c',
    'levels.c',
    'lost_shards.c',
    'manager.c',
    'node_calls.c',
    'node_requests.c',
    'node_state.c',
    'restored_names.c',
    'restored_part.c',
    'shard_metrics.c',
    'shards_status.c',
    'steward.c',
  )
else
  service_sources += files('cluster_node_missing.c', 'shard_metrics_missing.c')
endif
