if have_cluster
  service_sources += files(
    'agreement.c',
    'discover.c',
    'disk_worker.c',
    'monitor.c',
    'monitor_thread.c',
    'refound_check.c',
    'stalls.c',
    'status.c',
    'status_json.c',
    'upkeep.c',
    'upkeep_thread.c',
  )
endif
