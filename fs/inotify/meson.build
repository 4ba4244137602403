fs_sources += files(
  'notifier.c',
  'tail_events.c',
)
