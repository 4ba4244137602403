fs_sources += files(
  'cat_batch.c',
  'consuming.c',
  'consuming_life.c',
  'nonblock_consumer.c',
  'plain_readers.c',
  'read_pace.c',
)
