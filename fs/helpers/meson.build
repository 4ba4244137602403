fs_sources += files(
  'helper.c',
  'mount_clone.c',
  'notify_process.c',
  'notify_sandbox.c',
  'notify_touch.c',
  'output_probe.c',
)
