service_sources += files(
  'buffer.c',
  'escape.c',
  'say.c',
  'wire.c',
)
