fs_sources += files(
  'data_dir.c',
  'extension.c',
  'metrics_http.c',
  'metrics_pages.c',
  'mounted.c',
  'network_options.c',
  'restart.c',
  'serve.c',
  'server.c',
)
if with_network
  fs_sources += files('network.c', 'remote.c', 'remote_outage.c', 'serve_settings.c', have_kafka ? 'kafka.c' : 'kafka_missing.c')
else
  fs_sources += files('network_missing.c')
endif
