service_sources += files(
  'consumer_table.c',
  'consumer_take.c',
)
