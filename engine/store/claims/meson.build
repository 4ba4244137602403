store_sources += files(
  'claims.c',
  'key_order.c',
  'outstanding.c',
  'range_tree.c',
)
