fs_sources += files(
  'cat_batch.c',
  'consuming.c',
  'nonblock_consumer.c',
  'read_pace.c',
)
