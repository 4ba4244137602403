fs_sources += files(
  'access.c',
  'caller_kind.c',
  'cut_entry.c',
  'durable_writes.c',
  'entry_runs.c',
  'error_list.c',
  'file_lock.c',
  'framing.c',
  'node_table.c',
  'open_file.c',
  'topic_uses.c',
  'waiting.c',
)
