service_sources += files('generations.c', 'results.c', 'revocations.c', 'sessions.c')
