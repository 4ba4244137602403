service_sources += files(
  'budget.c',
  'caller_mounts.c',
  'log_features.c',
  'mount_table.c',
  'proc.c',
)
