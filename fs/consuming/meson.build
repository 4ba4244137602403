fs_sources += files(
  'cat_batch.c',
  'consuming.c',
  'cut_off.c',
  'nonblock_consumer.c',
  'read_pace.c',
  'tail_output.c',
)
