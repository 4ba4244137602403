fs_sources += files(
  'keeper.c',
  'ledger.c',
  'pending.c',
)
