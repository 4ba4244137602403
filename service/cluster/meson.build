if have_cluster
  service_sources += files(
    'admin.c',
    'applier.c',
    'cluster.c',
    'enroll.c',
    'fetch.c',
    'forwarder.c',
    'leader.c',
    'node_files.c',
    'peer.c',
    'peer_message.c',
    'peer_server.c',
    'raft_files.c',
    'raft_hooks.c',
    'raft_loop.c',
    'raft_transport.c',
    'shard.c',
    'upkeep.c',
  )
  service_dependencies += [raft, uv]
else
  service_sources += files('cluster_missing.c')
endif
