service_sources += files(
  'buffer.c',
  'escape.c',
  'failure.c',
  'gate.c',
  'invariant.c',
  'say.c',
  'wait_scope.c',
  'wire.c',
)
