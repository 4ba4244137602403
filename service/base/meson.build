service_sources += files(
  'buffer.c',
  'escape.c',
  'invariant.c',
  'parallel.c',
  'say.c',
  'wait_scope.c',
  'wire.c',
)
