tool_sources += files('cmd_backup.c')
if not with_network
  tool_sources += files('commands_missing.c')
  subdir_done()
endif

tool_sources += files(
  'cluster_ask.c',
  'cluster_shard_text.c',
  'backup_index.c',
  'backup_shards.c',
  'backup_switch.c',
  'cmd_backup_restore.c',
  'cmd_cluster.c',
  'cmd_cluster_recover.c',
  'cmd_cluster_shards.c',
  'cmd_cluster_up.c',
  'cmd_cluster_verify.c',
  'cmd_credential.c',
  'cmd_serve.c',
  'key_files.c',
  'local_nodes.c',
  'shard_wait.c',
)
