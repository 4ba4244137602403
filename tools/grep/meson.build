pcre2 = dependency('libpcre2-8', version: '>=10.36', required: get_option('grep'))
if pcre2.found()
  tool_dependencies += [pcre2, zstd, isal]
  tool_sources += files('chunk.c', 'cmd_grep.c', 'merge.c', 'pattern.c', 'pool.c', 'results.c', 'search.c', 'syntax.c')
else
  tool_sources += files('cmd_grep_missing.c')
endif
