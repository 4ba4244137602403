fs_sources += files(
  'askers.c',
  'cached_reads.c',
  'node_last_page.c',
  'node_size.c',
  'page_cache.c',
  'resizers.c',
  'shared_node.c',
)
