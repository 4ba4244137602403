store_sources += files(
  'block_walk.c',
  'entries.c',
  'entry_window.c',
  'locate.c',
  'logged_index.c',
  'long_entry.c',
  'plain_entries.c',
  'read.c',
  'read_packed.c',
  'read_stream.c',
  'seek.c',
)
