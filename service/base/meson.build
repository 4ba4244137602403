service_sources += files(
  'buffer.c',
  'escape.c',
  'failure.c',
  'gate.c',
  'invariant.c',
  'parallel.c',
  'say.c',
  'shell_word.c',
  'spare.c',
  'wait_scope.c',
  'wire.c',
)
