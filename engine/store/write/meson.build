store_sources += files(
  'append.c',
  'batch.c',
  'batch_plan.c',
  'producers.c',
  'shared_batch.c',
)
