on_backends += {
  'clean_mark': [files('test_clean_mark.c'), ['unit']],
  'clean_mark_files': [files('test_clean_mark_files.c'), ['unit']],
  'damaged_catalogue': [files('test_damaged_catalogue.c'), ['unit']],
  'meanwhile': [files('test_meanwhile.c'), ['unit', 'threads']],
  'names': [files('test_names.c'), ['unit']],
  'names_lost': [files('test_names_lost.c'), ['unit']],
  'read_only': [files('test_read_only.c'), ['unit']],
  'recovery': [files('test_recovery.c'), ['unit']],
  'recovery_files': [files('test_recovery_files.c'), ['unit']],
  'rename': [files('test_rename.c'), ['unit', 'threads']],
  'replace': [files('test_replace.c'), ['unit']],
  'replica': [files('test_replica.c'), ['unit']],
  'rotation': [files('test_rotation.c'), ['unit']],
}
on_memory += {
  'lost_sectors': files('test_lost_sectors.c'),
}
on_files += {
  'process': [files('test_process.c'), ['unit', 'threads']],
}
