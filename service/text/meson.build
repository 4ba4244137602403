service_sources += files(
  'batch_parser.c',
  'budget.c',
  'config_file.c',
  'escape.c',
  'figures.c',
  'json.c',
  'metrics.c',
  'offset_text.c',
  'text.c',
  'time_text.c',
  'topic_config.c',
  'words.c',
)
