fs_sources += files(
  'late_close.c',
  'listed_stats.c',
  'listing_walk.c',
  'root_lock.c',
)
