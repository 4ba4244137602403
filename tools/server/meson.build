tool_sources += files(
  'cmd_backup.c',
  'cmd_cluster.c',
  'cmd_cluster_up.c',
  'cmd_serve.c',
  'local_nodes.c',
)
