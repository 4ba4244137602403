test('service consumer unit', executable('test_consumer', 'test_consumer.c', include_directories: test_includes,
  link_whole: control_rig, link_args: '-Wl,--wrap=walrus_cursor_read,--wrap=walrus_cursor_close', dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
foreach name : ['gate', 'mutation_codec']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
endforeach
test('service replicas', executable('test_replicas', 'test_replicas.c', 'replica.c', include_directories: test_includes,
  link_args: '-Wl,--wrap=clock_gettime', dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 240)
