service_sources += files(
  'buffer.c',
  'say.c',
  'wire.c',
)
