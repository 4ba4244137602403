service_sources += files(
  'access.c',
  'calls.c',
  'connection.c',
  'evidence.c',
  'gateway.c',
  'journal.c',
  'notices.c',
  'results.c',
  'sessions.c',
)
