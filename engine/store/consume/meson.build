store_sources += files(
  'acknowledge.c',
  'acknowledged_file.c',
  'checkpoint.c',
  'cursor.c',
  'cursor_worker.c',
  'group_cursor.c',
  'group_table.c',
  'kept.c',
  'outstanding.c',
  'read_ahead.c',
)
