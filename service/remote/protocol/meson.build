service_sources += files('results.c', 'sessions.c')
