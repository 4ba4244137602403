service_sources += files(
  'partitions.c',
  'partitions_kept.c',
  'partitions_remove.c',
  'partitions_restore.c',
)
