store_sources += files(
  'point_files.c',
  'succession.c',
  'transfer.c',
  'verification.c',
)
