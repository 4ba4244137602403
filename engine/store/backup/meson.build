store_sources += files(
  'entry_walk.c',
  'merge.c',
  'merge_fill.c',
  'merge_find.c',
  'pack_reader.c',
  'point_files.c',
  'succession.c',
  'transfer.c',
  'verification.c',
)
