foreach name : ['fields', 'gate', 'invariant', 'mutation_codec', 'queue_condition', 'read_modes', 'refusals', 'wait_scope']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
endforeach
test('service replicas', executable('test_replicas', 'test_replicas.c', 'replica.c', include_directories: test_includes,
  link_args: '-Wl,--wrap=clock_gettime', dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 240)
test('service joined replicas', executable('test_joined_replicas', 'test_joined_replicas.c', 'replica.c',
  include_directories: test_includes, link_args: '-Wl,--wrap=clock_gettime', dependencies: [service_dep, cmocka]),
  suite: 'unit', timeout: 120)
test('service rules', executable('test_rules', 'test_rules.c', include_directories: test_includes,
  c_args: have_cluster ? ['-DTEST_SHARDS'] : [], dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)

test('topic history', executable('test_topic_history', 'test_topic_history.c', dependencies: [service_dep, cmocka]),
  suite: 'unit')

test('service excerpts', executable('test_excerpts', 'test_excerpts.c', include_directories: test_includes,
  link_whole: consumer_rig, link_args: '-Wl,--wrap=walrus_cursor_acknowledge', dependencies: [service_dep, cmocka]),
  suite: 'unit')
