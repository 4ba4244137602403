plain_tests += {
  'batch_order': files('test_batch_order.c'),
}
on_backends += {
  'clock_back': [files('test_clock_back.c'), ['unit', 'threads']],
  'figures': [files('test_figures.c'), ['unit']],
  'settings': [files('test_settings.c'), ['unit']],
  'threads': [files('test_threads.c'), ['unit', 'threads']],
  'watch': [files('test_watch.c'), ['unit', 'threads']],
  'watch_races': [files('test_watch_races.c'), ['unit', 'threads']],
}
