service_sources += files(
  'consumer_hold.c',
  'consumer_life.c',
  'consumer_peek.c',
  'consumer_save.c',
  'consumer_send.c',
  'cursor_move.c',
  'guessed_rules.c',
  'held_terms.c',
  'partitions.c',
  'partitions_remove.c',
  'sequence_runs.c',
  'topic_users.c',
)
