if have_cluster
  service_sources += files(
    'backup_cut.c',
    'backup_points.c',
    'census.c',
    'conversion.c',
    'directory.c',
    'directory_requests.c',
    'folder_aside.c',
  'reconciler_names.c',
    'reconciler_settings.c',
    'reconciler_strays.c',
    'letter_courier.c',
    'letters.c',
    'levels.c',
    'lost_shards.c',
    'node_calls.c',
    'node_state.c',
    'registration.c',
    'restored_names.c',
    'restored_part.c',
    'shared_retention.c',
  )
endif
