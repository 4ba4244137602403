fs_sources += files(
  'cat_batch.c',
  'consuming.c',
  'consuming_life.c',
  'nonblock_consumer.c',
  'predecessors.c',
  'read_pace.c',
)
