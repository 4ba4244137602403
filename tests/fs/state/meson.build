mount_tests += {
  'limits': [files('limits.sh'), 'long'],
  'locks': [files('locks.sh'), 'fs', 'fs'],
  'long_lines': [files('long_lines.sh'), 'asan'],
  'responsive': [files('responsive.sh'), 'long', 'by-hand'],
  'restart_state': [files('restart_state.sh'), 'fs'],
  'told': [files('told.sh'), 'fs', 'fs'],
  'writers': [files('writers.sh'), 'fs', 'fs'],
}

foreach name : ['error_list', 'file_lock', 'file_table', 'framing', 'node_table', 'notify_sandbox', 'topic_uses']
  test('mount ' + name + ' unit', executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach
