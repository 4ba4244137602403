tool_sources += files(
  'ack_input.c',
  'cmd_consume.c',
  'cmd_cursor.c',
  'cmd_group.c',
  'cmd_group_describe.c',
  'job_source.c',
  'job.c',
  'job_guard.c',
  'job_input.c',
  'job_processes.c',
  'queue_options.c',
  'worker.c',
)
