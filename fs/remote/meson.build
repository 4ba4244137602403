fs_sources += files(
  'listed_stats.c',
  'listing_walk.c',
  'root_lock.c',
)
