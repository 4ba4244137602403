service_sources += files(
  'api.c',
  'codec.c',
  'compression.c',
  'errors.c',
  'records.c',
  'request.c',
  'topics.c',
)
