on_backends += {
  'append_read': [files('test_append_read.c'), ['unit']],
  'large_reads': [files('test_large_reads.c'), ['unit', 'threads']],
  'read_spans': [files('test_read_spans.c'), ['unit']],
  'seek': [files('test_seek.c'), ['unit']],
}
on_memory += {
  'damage_met': files('test_damage_met.c'),
  'failing_reads': files('test_failing_reads.c'),
  'long_entries': files('test_long_entries.c'),
}
