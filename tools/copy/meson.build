tool_sources += files(
  'cmd_copy.c',
  'copier.c',
  'copy_lag.c',
  'copy_place.c',
  'copy_route.c',
  'copy_scan.c',
  'copy_target.c',
)
