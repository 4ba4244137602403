store_sources += files(
  'batch_order.c',
  'flusher.c',
  'marker.c',
)
