store_sources += files(
  'last_block.c',
  'pack_builder.c',
  'pack_damage.c',
  'pack_pace.c',
  'pack_round.c',
  'packer.c',
)
