store_sources += files(
  'block_list.c',
  'block_size.c',
  'linger.c',
  'log_settings.c',
  'retention_notes.c',
  'sync.c',
  'topic.c',
  'topic_clock.c',
  'topic_faults.c',
  'topic_settings.c',
  'topic_table.c',
  'watch.c',
)
