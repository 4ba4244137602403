service_sources += files(
  'access.c',
  'additions.c',
  'calls.c',
  'connection.c',
  'gateway_life.c',
  'greeting.c',
  'intents.c',
  'session_file.c',
  'notices.c',
  'positions.c',
  'served_shard.c',
  'session_upkeep.c',
)
