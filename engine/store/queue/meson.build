store_sources += files(
  'queue_compact.c',
  'queue_file.c',
  'queue_io.c',
  'queue_open.c',
  'queue_round.c',
)
