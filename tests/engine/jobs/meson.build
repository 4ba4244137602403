on_memory += {
  'single_jobs': files('test_single_jobs.c'),
}
