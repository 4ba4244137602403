mount_tests += {
  'accidents': [files('accidents.sh'), 'fs'],
  'batch': [files('batch.sh'), 'fs'],
  'damage': [files('damage.sh'), 'asan'],
  'figures': [files('figures.sh'), 'asan'],
  'full_disk': [files('full_disk.sh'), 'asan'],
  'harmless': [files('harmless.sh'), 'asan'],
  'poll': [files('poll.sh'), 'fs', 'fs'],
  'shippers': [files('shippers.sh'), 'fs'],
  'views': [files('views.sh'), 'asan', 'asan'],
  'write': [files('write.sh'), 'fs', 'fs'],
}
