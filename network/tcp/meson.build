service_sources += files(
  'text_protocol.c',
  'text_server.c',
  'utf8.c',
)
