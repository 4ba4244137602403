on_backends += {
  'false_sizes': [files('test_false_sizes.c'), ['unit']],
}
on_memory += {
  'check_places': files('test_check_places.c'),
  'lost_block': files('test_lost_block.c'),
  'lost_end': files('test_lost_end.c'),
  'remains': files('test_remains.c'),
  'repair': files('test_repair.c'),
  'repair_journal': files('test_repair_journal.c'),
  'repair_packs': files('test_repair_packs.c'),
  'unread_mark': files('test_unread_mark.c'),
}
