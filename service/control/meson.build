service_sources += files(
  'control_calls.c',
  'control_handover.c',
  'control_message.c',
  'control_server.c',
  'control_session.c',
  'log_changes.c',
  'socket_backend.c',
  'socket_calls.c',
  'socket_watch.c',
)
