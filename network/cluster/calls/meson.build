if have_cluster
  service_sources += files(
    'clients.c',
    'overview.c',
    'packing.c',
    'peer_port.c',
    'peer_server.c',
    'replica_life.c',
  )
endif
