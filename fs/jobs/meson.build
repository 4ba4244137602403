fs_sources += files('file_jobs.c')
