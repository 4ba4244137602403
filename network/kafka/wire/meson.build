service_sources += files(
  'api.c',
  'codec.c',
  'compression.c',
  'errors.c',
  'records.c',
  'request.c',
  'topic_ids.c',
  'topics.c',
)
