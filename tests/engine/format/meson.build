plain_tests += {
  'catalog_record': files('test_catalog_record.c'),
  'cursor_slot': files('test_cursor_slot.c'),
  'formats': files('test_formats.c'),
  'pack_frame': files('test_pack_frame.c'),
  'pack_index': files('test_pack_index.c'),
  'record_run': files('test_record_run.c'),
}
