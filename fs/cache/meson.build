fs_sources += files(
  'page_cache.c',
  'shared_node.c',
)
