if have_cluster
  service_sources += files('layout.c', 'placement.c')
endif
