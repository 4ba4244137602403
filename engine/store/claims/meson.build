store_sources += files(
  'claims.c',
  'compaction.c',
  'key_order.c',
  'outstanding.c',
  'range_tree.c',
)
