if have_cluster
  service_sources += files(
    'applier.c',
    'clocks.c',
    'current.c',
    'discover.c',
    'fetch.c',
    'forwarder.c',
    'heal.c',
    'health.c',
    'known_hosts.c',
    'monitor.c',
    'node_files.c',
    'peer.c',
    'peer_message.c',
    'roster.c',
    'saver.c',
    'shard.c',
    'space.c',
    'status.c',
    'upkeep.c',
    'witness.c',
  )
endif
