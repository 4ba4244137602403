service_sources += files('execute.c', 'handles.c', 'permission.c', 'reply.c')
