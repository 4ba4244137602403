on_backends += {
  'packs': [files('test_packs.c', 'packs_faults.c', 'packs_pace.c', 'packs_readers.c'), ['unit', 'threads']],
}
on_memory += {
  'samples': files('test_samples.c'),
}
