service_sources += files('connection_calls.c', 'execute.c', 'handles.c', 'permission.c', 'reply.c')
