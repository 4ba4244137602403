on_backends += {
  'batch': [files('test_batch.c'), ['unit']],
  'pending': [files('test_pending.c'), ['unit']],
  'shared_batch': [files('test_shared_batch.c'), ['unit', 'threads']],
  'shared_order': [files('test_shared_order.c'), ['unit', 'threads']],
  'shared_recovery': [files('test_shared_recovery.c'), ['unit']],
  'shared_threads': [files('test_shared_threads.c'), ['unit', 'threads']],
  'unique': [files('test_unique.c'), ['unit', 'threads']],
}
on_memory += {
  'copy': files('test_copy.c'),
  'flags': files('test_flags.c'),
  'flusher': files('test_flusher.c'),
  'logged': files('test_logged.c'),
  'metadata': files('test_metadata.c'),
  'producers': files('test_producers.c'),
  'runs': files('test_runs.c'),
  'unique_space': files('test_unique_space.c'),
}
