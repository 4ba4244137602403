store_sources += files(
  'point.c',
  'point_source.c',
  'transfer.c',
)
