fs_sources += files(
  'binary.c',
  'cutter.c',
  'line.c',
  'line_record.c',
)
