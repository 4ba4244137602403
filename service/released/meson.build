service_sources += files('released_calls.c')
