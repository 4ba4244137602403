service_sources += files(
  'client.c',
  'client_connection.c',
  'client_read.c',
  'control_calls.c',
  'control_calls_list.c',
  'control_calls_read.c',
  'control_message.c',
  'control_request.c',
  'control_server.c',
  'control_session.c',
)
