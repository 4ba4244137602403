service_sources += files('directory_calls.c')
