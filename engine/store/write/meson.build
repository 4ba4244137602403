store_sources += files(
  'announce.c', 'append.c',
  'batch.c',
  'batch_plan.c',
  'producers.c',
  'shared_batch.c',
)
