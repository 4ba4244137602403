if have_cluster
  service_sources += files('raft_check.c', 'raft_files.c', 'raft_segment.c')
endif
