if have_cluster
  service_sources += files('cluster_node.c', 'node_requests.c', 'shard_metrics.c', 'shards_status.c')
else
  service_sources += files('cluster_node_missing.c', 'shard_metrics_missing.c')
endif
