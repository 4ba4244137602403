tool_sources += files(
  'child.c',
  'cli.c',
  'cli_log.c',
  'format.c',
  'location.c',
  'log_notes.c',
  'offsets.c',
  'output.c',
  'pipe_input.c',
  'progress.c',
  'shared_options.c',
  'suggest.c',
)
