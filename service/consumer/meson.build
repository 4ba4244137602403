service_sources += files(
  'consumer_finish.c',
  'consumer_hold.c',
  'consumer_life.c',
  'consumer_peek.c',
  'consumer_save.c',
  'consumer_send.c',
  'cursor_move.c',
  'guessed_rules.c',
  'held_terms.c',
  'late_take.c',
  'sequence_runs.c',
  'topic_users.c',
)
