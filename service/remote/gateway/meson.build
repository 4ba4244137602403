service_sources += files(
  'access.c',
  'calls.c',
  'connection.c',
  'evidence.c',
  'gateway_life.c',
  'journal.c',
  'notices.c',
  'positions.c',
  'served_shard.c',
)
