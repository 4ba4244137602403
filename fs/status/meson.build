if microhttpd.found()
  fs_sources += files('status_files.c', 'status_queues.c', 'status_report.c', 'status_watch.c')
endif
