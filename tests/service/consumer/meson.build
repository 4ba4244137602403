consumer_rig = static_library('test-consumer-rig', 'consumer_rig.c', include_directories: test_includes,
  dependencies: [service_dep, cmocka])
foreach name, wraps : {'hold': '', 'partitions': ',--wrap=mutation_apply', 'rules': ',--wrap=service_lookups_wait',
    'restore': ',--wrap=mutation_apply,--wrap=service_deleted_list,--wrap=undo_has_room_for',
    'send': ',--wrap=walrus_cursor_read,--wrap=walrus_cursor_close'}
  test('service consumer ' + name, executable('test_consumer_' + name, 'test_consumer_' + name + '.c',
    include_directories: test_includes, link_whole: consumer_rig, link_args: '-Wl,--wrap=walrus_cursor_acknowledge' + wraps,
    dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
endforeach
