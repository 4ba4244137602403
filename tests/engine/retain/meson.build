on_backends += {
  'letter_hold': [files('test_letter_hold.c'), ['unit', 'threads']],
  'linger': [files('test_linger.c'), ['unit', 'threads']],
  'partition_hold': [files('test_partition_hold.c'), ['unit', 'threads']],
  'retention': [files('test_retention.c'), ['unit', 'threads']],
  'retention_age': [files('test_retention_age.c'), ['unit', 'threads']],
  'space': [files('test_space.c'), ['unit', 'threads']],
  'trim': [files('test_trim.c'), ['unit']],
  'undo': [files('test_undo.c'), ['unit', 'threads']],
}
on_memory += {
  'split_crash': files('test_split_crash.c'),
  'undo_crash': files('test_undo_crash.c'),
}
known_bugs += {'an append right after consuming finds no room': {
  'command': executable('test_room_after_consuming', 'test_room_after_consuming.c', include_directories: test_includes,
    link_with: temp_log, dependencies: [walrus_dep, cmocka]),
  'env': {'WALRUS_TEST_BACKEND': 'memory'},
  'shows': 'right after consuming gives .*(NO_SPACE|no.space)',
}}
