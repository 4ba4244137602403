service_sources += files('generations.c', 'results.c', 'sessions.c')
