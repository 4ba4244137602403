plain_tests += {
  'catalog_gap': files('test_catalog_gap.c'),
  'slow_syncs': files('test_slow_syncs.c'),
}
on_backends += {
  'failed_files': [files('test_failed_files.c'), ['unit']],
  'journal': [files('test_journal.c'), ['unit', 'threads']],
  'segment_numbers': [files('test_segment_numbers.c'), ['unit']],
}
on_memory += {
  'journal_batches': files('test_journal_batches.c'),
  'journal_full_disk': files('test_journal_full_disk.c'),
  'journal_limits': files('test_journal_limits.c'),
}
