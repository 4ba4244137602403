fs_sources += files(
  'fs_handover.c',
  'fs_life.c',
  'fs_revival.c',
  'op_attributes.c',
  'op_directory.c',
  'op_file.c',
  'op_lock.c',
  'op_namespace.c',
  'op_open.c',
  'op_poll.c',
  'op_xattr.c',
  'operations.c',
)
