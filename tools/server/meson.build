tool_sources += files(
  'cluster_ask.c',
  'cluster_shard_text.c',
  'cmd_backup.c',
  'cmd_cluster.c',
  'cmd_cluster_shards.c',
  'cmd_cluster_up.c',
  'cmd_cluster_verify.c',
  'cmd_credential.c',
  'cmd_serve.c',
  'key_files.c',
  'local_nodes.c',
  'shard_wait.c',
)
