service_sources += files(
  'client.c',
  'configs.c',
  'connection.c',
  'dispatch.c',
  'fetch.c',
  'login.c',
  'metadata.c',
  'port.c',
  'produce.c',
  'scram.c',
  'slots.c',
  'topic_admin.c',
)
