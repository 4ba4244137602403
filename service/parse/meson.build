service_sources += files(
  'batch_parser.c',
  'binary.c',
  'config_file.c',
  'field_doubt.c',
  'job_answer.c',
  'local_zone.c',
  'offset_text.c',
  'result_parser.c',
  'rule_text.c',
  'time_text.c',
  'topic_config.c',
  'words.c',
)
