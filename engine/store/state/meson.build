store_sources += files(
  'batch_order.c',
  'flusher.c',
  'janitor_queue.c',
  'log_state.c',
  'marker.c',
  'packer_queue.c',
)
