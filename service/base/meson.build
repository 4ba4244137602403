service_sources += files(
  'buffer.c',
  'escape.c',
  'invariant.c',
  'say.c',
  'wire.c',
)
