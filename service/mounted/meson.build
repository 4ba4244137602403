service_sources += files(
  'mounted.c',
  'mounted_files.c',
)
