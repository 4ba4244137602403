mount_tests += {
  'limits': [files('limits.sh'), 'plain'],
  'locks': [files('locks.sh'), ['programs', 'threads'], ['programs', 'threads']],
  'long_lines': [files('long_lines.sh'), 'programs'],
  'responsive': [files('responsive.sh'), 'plain', 'plain'],
  'restart_state': [files('restart_state.sh'), ['programs', 'threads']],
  'told': [files('told.sh'), ['programs', 'threads'], ['programs', 'threads']],
  'writers': [files('writers.sh'), ['programs', 'threads'], ['programs', 'threads']],
}

foreach name : ['change_times', 'error_list', 'file_lock', 'file_table', 'known_directories', 'node_table',
  'topic_uses']
  test('mount ' + name + ' unit', executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach
test('mount waiting unit', executable('test_waiting', 'test_waiting.c', include_directories: test_includes,
  link_args: '-Wl,--wrap=workers_submit_or_follow,--wrap=service_watch_create,--wrap=service_watch_destroy,' +
    '--wrap=fuse_req_interrupt_func,--wrap=fuse_reply_iov',
  dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
