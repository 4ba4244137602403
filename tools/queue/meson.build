tool_sources += files(
  'cmd_consume.c',
  'cmd_cursor.c',
  'cmd_group.c',
  'cmd_group_describe.c',
  'cmd_job.c',
  'cmd_job_redrive.c',
  'cmd_job_wait.c',
  'job_table.c',
  'letter_target.c',
  'produce_wait.c',
  'waiting_letters.c',
)
