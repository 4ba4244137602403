tool_sources += files(
  'ack_input.c',
  'consume_idle.c',
  'consume_jobs.c',
  'consume_lanes.c',
  'consume_loop.c',
  'consume_names.c',
  'consume_priority.c',
  'consume_results.c',
  'consume_turn.c',
  'output_group.c',
  'output_topic.c',
)
