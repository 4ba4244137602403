on_backends += {
  'reference_batches': [files('test_reference_batches.c'), ['unit', 'threads']],
  'reference_bugs': [files('test_reference_bugs.c'), ['unit']],
  'reference_integrity': [files('test_reference_integrity.c'), ['unit']],
  'reference_reads': [files('test_reference_reads.c'), ['unit', 'threads']],
}
on_files += {
  'reference_instances': [files('test_reference_instances.c'), ['unit', 'threads']],
}
