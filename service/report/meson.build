service_sources += files(
  'escape.c',
  'figure_tables.c',
  'figures.c',
  'json.c',
  'prometheus.c',
)
