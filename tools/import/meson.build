tool_sources += files(
  'cmd_import.c',
  'crate_index.c',
  'crate_log.c',
  'crate_position.c',
  'crate_scan.c',
)
