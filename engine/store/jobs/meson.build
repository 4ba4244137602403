store_sources += files(
  'job_list.c',
  'job_steer.c',
)
