fs_sources += files(
  'notifier.c',
)
