service_sources += files(
  'budget.c',
  'mount_table.c',
)
