service_sources += files(
  'figure_tables.c',
  'figures.c',
  'holds.c',
  'json.c',
  'json_value.c',
  'metadata_json.c',
  'prometheus.c',
  'queue_condition.c',
  'queue_workers.c',
  'topic_report.c',
  'topic_trouble.c',
  'unused_groups.c',
)
