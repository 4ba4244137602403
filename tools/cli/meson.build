tool_sources += files(
  'child.c',
  'cli.c',
  'format.c',
  'log_notes.c',
  'offsets.c',
  'output.c',
  'pipe_input.c',
  'progress.c',
  'shared_options.c',
)
