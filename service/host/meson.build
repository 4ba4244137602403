service_sources += files(
  'budget.c',
  'log_features.c',
  'mount_table.c',
)
