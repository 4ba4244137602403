fs_sources += files(
  'cutter.c',
  'line_events.c',
  'line_record.c',
  'line_state.c',
  'line_writer.c',
)
