tool_sources += files(
  'cmd_backup.c',
  'cmd_cluster.c',
  'cmd_serve.c',
)
