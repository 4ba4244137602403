store_sources += files(
  'inspect.c',
  'inspect_mark.c',
  'inspect_meta.c',
  'inspect_names.c',
  'repair.c',
  'repair_blocks.c',
  'repair_files.c',
  'repair_gaps.c',
  'repair_journal.c',
  'repair_meta.c',
  'repair_report.c',
  'which_log.c',
)
