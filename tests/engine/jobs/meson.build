on_memory += {
  'lost_jobs': files('test_lost_jobs.c'),
  'single_jobs': files('test_single_jobs.c'),
}
