store_sources += files(
  'block_walk.c',
  'entries.c',
  'read.c',
  'read_stream.c',
  'seek.c',
)
