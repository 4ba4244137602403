store_sources += files(
  'append.c',
  'batch.c',
  'batch_plan.c',
  'shared_batch.c',
)
