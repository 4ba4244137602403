store_sources += files(
  'block_narrow.c',
  'block_runs.c',
  'block_scan.c',
  'gaps.c',
  'prewrite.c',
  'scan_window.c',
)
