fs_sources += files(
  'callers.c',
  'consumers/tail_output.c',
  'consumers/take_hooks.c',
  'pipe_watch.c',
  'programs/intent.c',
  'tail_arguments.c',
  'tail_events.c',
  'tail_file.c',
  'tail_hold.c',
  'tail_reader.c',
)
