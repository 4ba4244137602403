mount_tests += {
  'ack': [files('ack.sh'), 'fs'],
  'consume': [files('consume.sh'), 'fs', 'fs'],
  'cursor': [files('cursor.sh'), 'asan'],
  'delays': [files('delays.sh'), 'fs'],
  'group rules': [files('group_rules.sh'), 'fs'],
  'groups': [files('groups.sh'), 'fs', 'fs'],
  'jobs': [files('jobs.sh'), 'fs'],
  'later': [files('later.sh'), 'fs'],
  'ordered': [files('ordered.sh'), 'fs'],
  'overtaken': [files('overtaken.sh'), 'asan'],
  'peek': [files('peek.sh'), 'fs'],
  'queue': [files('queue.sh'), 'fs'],
  'redrive': [files('redrive.sh'), 'fs'],
  'steering': [files('steering.sh'), 'fs'],
  'reserve': [files('reserve.sh'), 'fs', 'fs'],
  'restart consumers': [files('restart.sh'), 'fs'],
  'shared syncs': [files('shared_syncs.sh'), 'fs'],
  'waiting': [files('waiting.sh'), 'fs', 'fs'],
  'work': [files('work.sh'), 'fs', 'long'],
}

# What is preloaded has no place before a sanitizer's library.
if get_option('b_sanitize') == 'none'
  held_reply = shared_library('held_reply', 'held_reply.c', include_directories: project_root,
    dependencies: [uring, meson.get_compiler('c').find_library('dl', required: false)])
  test('mount delivery', bash, args: files('delivery.sh'), env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS=' + walrus_tool.full_path(),
    'HELD_REPLY_LIBRARY=' + held_reply.full_path()], depends: [walrusfs, walrus_tool, held_reply], suite: 'long', timeout: 120)
endif
