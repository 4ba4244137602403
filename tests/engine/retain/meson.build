on_backends += {
  'letter_hold': [files('test_letter_hold.c'), ['unit', 'threads']],
  'linger': [files('test_linger.c'), ['unit', 'threads']],
  'low_disk': [files('test_low_disk.c'), ['unit', 'threads']],
  'partition_hold': [files('test_partition_hold.c'), ['unit', 'threads']],
  'retention': [files('test_retention.c'), ['unit', 'threads']],
  'retention_age': [files('test_retention_age.c'), ['unit', 'threads']],
  'space': [files('test_space.c'), ['unit', 'threads']],
  'trim': [files('test_trim.c'), ['unit']],
  'undo': [files('test_undo.c'), ['unit', 'threads']],
}
on_memory += {
  'budget': files('test_budget.c'),
  'quota': files('test_quota.c'),
  'room_order': files('test_room_order.c'),
  'split_crash': files('test_split_crash.c'),
  'undo_crash': files('test_undo_crash.c'),
  'way_out': files('test_way_out.c'),
  'work_off': files('test_work_off.c'),
}
