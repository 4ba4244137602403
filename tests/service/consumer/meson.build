test('service consumer unit', executable('test_consumer', 'test_consumer.c', include_directories: test_includes,
  link_whole: control_rig, link_args: '-Wl,--wrap=walrus_cursor_read,--wrap=walrus_cursor_close', dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
