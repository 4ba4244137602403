tool_sources += files(
  'cmd_consume.c',
  'cmd_cursor.c',
  'cmd_group.c',
  'worker.c',
)
