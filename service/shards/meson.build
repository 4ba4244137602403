if have_cluster
  service_sources += files(
    'balancer.c',
    'census.c',
    'cluster_node.c',
    'conversion.c',
    'directory.c',
    'duties.c',
    'janitor_names.c',
    'janitor_settings.c',
    'steward.c',
    'layout.c',
    'letter_courier.c',
    'letters.c',
    'manager.c',
    'node_calls.c',
    'node_requests.c',
    'node_state.c',
    'placement.c',
    'replica_files.c',
    'shard_metrics.c',
    'shards_status.c',
  )
else
  service_sources += files('cluster_node_missing.c', 'shard_metrics_missing.c')
endif
