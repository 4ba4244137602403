fs_sources += files(
  'keeper.c',
  'kept_file.c',
  'ledger.c',
  'notice_process.c',
  'pending.c',
)
