service_sources += files('job_json.c', 'job_pager.c', 'job_steer.c')
