tool_sources += files(
  'cmd_consume.c',
  'cmd_cursor.c',
  'cmd_group.c',
  'cmd_group_describe.c',
  'worker.c',
)
