mount_tests += {
  'accidents': [files('accidents.sh'), ['programs', 'threads']],
  'batch': [files('batch.sh'), ['programs', 'threads']],
  'damage': [files('damage.sh'), 'programs'],
  'figures': [files('figures.sh'), 'programs'],
  'full btrfs': [files('full_btrfs.sh'), ['programs', 'long']],
  'full_disk': [files('full_disk.sh'), 'programs'],
  'harmless': [files('harmless.sh'), 'programs'],
  'imfile': [files('imfile.sh'), ['programs', 'threads', 'long']],
  'poll': [files('poll.sh'), ['programs', 'threads'], ['programs', 'threads']],
  'records': [[files('records.sh'), '20', '4'], 'programs', 'programs'],
  'records, many readers': [[files('records.sh'), '300', '80'], ['programs', 'long']],
  'shippers': [files('shippers.sh'), ['programs', 'threads']],
  'views': [files('views.sh'), 'programs', 'programs'],
  'work_off on ext4': [[files('work_off.sh'), 'ext4'], ['programs', 'long']],
  'work_off on tmpfs': [[files('work_off.sh'), 'tmpfs'], 'programs'],
  'work_off on xfs': [[files('work_off.sh'), 'xfs'], ['programs', 'long']],
  'write': [files('write.sh'), ['programs', 'threads'], ['programs', 'threads']],
}
if with_network
  mount_tests += {
    'three fills': [files('three_fills.sh'), 'programs'],
    'three fills, with Kafka': [[files('three_fills.sh'), 'kafka'], ['programs', 'long']],
  }
endif
if with_network
  foreach name, case : {'': ['Options', 'programs'], ' on a small disk': ['SmallDisk', ['programs', 'long']]}
    test('mount totals' + name, python, args: ['-B', files('totals.py'), case[0]], env: fs_environment,
      depends: [walrusfs, walrus_tool], suite: case[1], timeout: 300)
  endforeach
endif
uring_cat = executable('uring_cat', 'uring_cat.c', dependencies: uring)
test('mount page cache', python, args: ['-B', files('page_cache.py')], depends: [walrusfs, walrus_tool, uring_cat],
  env: {'WALRUSFS': walrusfs.full_path(), 'WALRUS': walrus_tool.full_path(), 'URING_CAT': uring_cat.full_path()},
  suite: ['programs', 'threads'], timeout: 180)
foreach setup, suite : {'Local': 'programs', 'Remote': ['programs', 'long'], 'Cluster': ['programs', 'long']}
  if setup == 'Local' or have_cluster
    test('mount open files, ' + setup.to_lower(), python, args: ['-B', files('open_file.py'), setup], env: fs_environment,
      depends: [walrusfs, walrus_tool], suite: suite, timeout: 180)
  endif
endforeach

# A sanitizer's library must come before anything that is preloaded.
if get_option('b_sanitize') == 'none'
  slow_zstd = shared_library('slow_zstd', 'slow_zstd.c',
    dependencies: [dependency('libzstd'), meson.get_compiler('c').find_library('dl', required: false)])
  test('mount rm while packing', bash, args: files('rm_while_packing.sh'), depends: [walrusfs, slow_zstd],
    env: {'WALRUSFS': walrusfs.full_path(), 'SLOW_ZSTD_LIBRARY': slow_zstd.full_path()}, suite: ['plain', 'long'], timeout: 120)
endif
