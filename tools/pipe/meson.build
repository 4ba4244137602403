tool_sources += files(
  'cmd_pipe.c',
  'pipe_ahead.c',
  'pipe_group.c',
  'pipe_hooks.c',
  'pipe_record.c',
  'pipe_state.c',
  'pipe_tick.c',
  'pipe_topics.c',
  'pipe_trial.c',
  'pipe_value.c',
)
