foreach name : ['batch_parser', 'budget', 'json', 'line_time', 'offset_text', 'proc', 'result_parser', 'splitter',
  'time_text', 'words']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach
if have_cluster
  test('service cluster_key', executable('test_cluster_key', 'test_cluster_key.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endif
test('service line_time model', python, args: [files('line_time_model.py'),
  executable('print_line_times', 'print_line_times.c', include_directories: test_includes, dependencies: service_dep)],
  suite: 'programs', timeout: 120)
