tool_dependencies += [zstd, isal]
tool_sources += files('automaton.c', 'chunk.c', 'cmd_grep.c', 'grep.c', 'gzip.c', 'merge.c', 'pattern.c', 'pool.c', 'results.c', 'search.c',
  'syntax.c')
