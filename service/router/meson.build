service_sources += files(
  'directory_calls.c',
  'dispatch.c',
  'routed_cursors.c',
  'routed_topics.c',
  'routed_watches.c',
  'router_backend.c',
  'routes.c',
)
