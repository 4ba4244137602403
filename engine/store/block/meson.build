store_sources += files(
  'block.c',
  'block_narrow.c',
  'block_runs.c',
  'block_scan.c',
  'frame_ahead.c',
  'frame_cache.c',
  'gaps.c',
  'pack_view.c',
  'prewrite.c',
  'scan_window.c',
)
