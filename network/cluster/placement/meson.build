# The backup commands need these also in a build without the cluster.
service_sources += files('backup_part.c', 'layout.c')
if have_cluster
  service_sources += files('node_report.c', 'placement.c')
endif
