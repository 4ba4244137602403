tool_sources += files(
  'cmd_pipe.c',
)
