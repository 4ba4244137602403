store_sources += files(
  'group_use.c',
  'head.c',
  'janitor.c',
  'letter_hold.c',
  'pack_encoder.c',
  'pack_pace.c',
  'pack_round.c',
  'packer.c',
  'partition_hold.c',
  'retention.c',
  'undo.c',
  'unlinked.c',
)
