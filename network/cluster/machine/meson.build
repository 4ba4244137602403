service_sources += files(
  'chunk.c',
  'digest.c',
  'fence.c',
  'image.c',
  'machine.c',
  'outbox.c',
  'rename.c',
  'replicated.c',
  'replica_handles.c',
  'segments.c',
  'view.c',
)
