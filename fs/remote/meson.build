fs_sources += files(
  'late_close.c',
  'listing_walk.c',
  'root_lock.c',
)
