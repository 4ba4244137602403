tool_sources += files(
  'cmd_batch.c',
  'cmd_cat.c',
  'cmd_check.c',
  'cmd_completion.c',
  'cmd_dump.c',
  'cmd_metrics.c',
  'cmd_mount.c',
  'cmd_produce.c',
  'cmd_restart.c',
  'cmd_stat.c',
  'cmd_tail.c',
  'cmd_topic.c',
  'cmd_topic_config.c',
  'cmd_topic_undo.c',
  'cmd_trim.c',
  'cmd_umount.c',
  'commands.c',
  'complete.c',
)
tool_sources += files(curses.found() ? 'cmd_top.c' : 'cmd_top_missing.c')
tool_sources += files('../server/cmd_cluster_up.c', '../server/local_nodes.c')
