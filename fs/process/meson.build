fs_sources += files(
  'call_filter.c',
  'confinement.c',
  'daemon.c',
  'guard.c',
  'mounter.c',
  'mountpoint.c',
  'notify.c',
  'option_values.c',
  'options.c',
  'report.c',
  'sandbox.c',
  'workers.c',
)
