service_sources += files(
  'consumer.c',
)
