service_sources += files(
  'client_backend.c',
  'client_calls.c',
  'client_cursors.c',
  'client_early.c',
  'client_events.c',
  'client_home.c',
  'client_link.c',
  'client_nodes.c',
  'client_operate.c',
  'client_stream.c',
  'client_topics.c',
  'client_traffic.c',
)
