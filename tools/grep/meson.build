tool_dependencies += [zstd, isal]
tool_sources += files('automaton.c', 'chunk.c', 'cmd_grep.c', 'grep.c', 'gzip.c', 'merge.c', 'open_record.c', 'pattern.c', 'pool.c',
  'record_range.c', 'records.c', 'results.c', 'search.c', 'syntax.c')
