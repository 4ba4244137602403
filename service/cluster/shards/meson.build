if have_cluster
  service_sources += files(
    'backup_cut.c',
    'backup_points.c',
    'balancer.c',
    'census.c',
    'conversion.c',
    'directory.c',
    'directory_requests.c',
    'duties.c',
    'janitor_names.c',
    'janitor_settings.c',
    'letter_courier.c',
    'letters.c',
    'levels.c',
    'lost_shards.c',
    'manager.c',
    'node_calls.c',
    'node_state.c',
    'restored_names.c',
    'restored_part.c',
    'steward.c',
  )
endif
