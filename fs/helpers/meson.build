fs_sources += files(
  'helper.c',
  'mount_clone.c',
  'notify_process.c',
  'notify_sandbox.c',
  'output_probe.c',
)
