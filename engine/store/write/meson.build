store_sources += files(
  'announce.c',
  'append.c',
  'batch.c',
  'batch_lines.c',
  'batch_plan.c',
  'copy_place.c',
  'copy_run.c',
  'derived.c',
  'id_table.c',
  'producers.c',
  'shared_batch.c',
  'unique.c',
)
