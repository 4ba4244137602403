service_sources += files(
  'client_connection.c',
  'control_calls.c',
  'control_handover.c',
  'control_message.c',
  'control_server.c',
  'control_session.c',
  'remote.c',
  'remote_calls.c',
  'remote_watch.c',
)
