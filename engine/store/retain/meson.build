store_sources += files(
  'head.c',
  'janitor.c',
  'retention.c',
  'undo.c',
  'unlinked.c',
)
