if have_cluster
  service_sources += files(
    'applier.c',
    'clocks.c',
    'current.c',
    'fetch.c',
    'forwarder.c',
    'generation.c',
    'heal.c',
    'health.c',
    'known_hosts.c',
    'node_files.c',
    'peer.c',
    'peer_message.c',
    'replica_files.c',
    'replica_state.c',
    'roster.c',
    'saver.c',
    'replica.c',
    'space.c',
    'witness.c',
  )
endif
