store_sources += files(
  'transfer.c',
)
