support_sources = files(
  '../support/memory_disk.c', '../support/memory_disk_crash.c', '../support/memory_disk_io.c',
  '../support/memory_disk_names.c', '../support/memory_disk_save.c', '../support/memory_image.c')
support = static_library('test-support', support_sources, include_directories: test_includes,
  dependencies: [threads, walrus_dep])
temp_log = static_library('test-temp-log', 'temp_files.c', 'temp_log.c', 'temp_process.c',
  include_directories: test_includes, link_with: support, dependencies: [threads, walrus_dep, cmocka])

# What knows no backend.
foreach name : ['batch_order', 'catalog_gap', 'catalog_record', 'checksum', 'cursor_slot', 'formats', 'io', 'io_backends', 'io_overlay', 'outstanding',
    'planted_files', 'record_run']
  test(name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    link_with: temp_log, dependencies: [walrus_dep, cmocka, uring]), suite: 'unit', timeout: 120)
endforeach
test('mmap', executable('test_mmap', 'test_mmap.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
test('gathering', executable('test_gathering', 'test_gathering.c', include_directories: test_includes,
  link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=sched_yield'], dependencies: [walrus_dep, cmocka]), suite: 'unit')
test('overtaken', executable('test_overtaken', 'test_overtaken.c', include_directories: test_includes, link_with: temp_log,
  link_args: '-Wl,--wrap=pthread_mutex_lock', dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
test('catalog tail', executable('test_catalog_tail', 'test_catalog_tail.c', include_directories: test_includes,
  link_with: support, dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
test('memory disk', executable('test_memory_disk', 'test_memory_disk.c', include_directories: test_includes,
  link_with: support, dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
test('crash model', executable('test_crash_model', 'test_crash_model.c', '../crash/crash_model.c',
  include_directories: test_includes, dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
fault_sources = files('fault_rig.c', 'fault_rig_consume.c', 'fault_sweeps.c', '../crash/crash_model.c', '../crash/crash_verify.c')
faults = executable('test_faults', 'test_faults.c', fault_sources, include_directories: test_includes,
  link_with: support, dependencies: [walrus_dep, cmocka])
sweeps = {'faults': faults}

# The engine's allocations fail, those of the test do not (allocation_faults.h).
only_the_engine = static_library('test-allocations', 'allocation_faults.c', fault_sources, support_sources, 'file_work.c',
  'test_allocations.c',
  include_directories: [test_includes, include_directories('../../engine/include')], pic: false, build_by_default: false,
  c_args: ['-Dmalloc=real_malloc', '-Dcalloc=real_calloc', '-Drealloc=real_realloc', '-Dstrdup=real_strdup'])
sweeps += {'allocations': executable('test_allocations', link_whole: only_the_engine, include_directories: test_includes,
  link_args: ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc', '-Wl,--wrap=strdup'],
  dependencies: [walrus_dep, cmocka])}

# The engine's system calls, and what comes back from its io_uring (syscall_faults.h).
syscall_wraps = []
foreach name : ['pread64', 'pwrite64', 'pwritev64', 'pwritev64v2', 'fdatasync', 'fsync', 'fallocate64', 'ftruncate64', 'fstat64',
    'lseek64', 'renameat', 'unlinkat', 'mkdirat', 'flock', 'fdopendir', 'readdir64', 'mmap64', 'openat64', 'syscall',
    'io_uring_queue_init', 'io_uring_submit_and_wait']
  syscall_wraps += '-Wl,--wrap=' + name
endforeach
sweeps += {'system calls': executable('test_syscalls', 'test_syscalls.c', 'syscall_faults.c', 'file_work.c',
  include_directories: test_includes, link_args: syscall_wraps, dependencies: [walrus_dep, cmocka])}

# All places take minutes: `meson test --suite sweeps`. CI tries some, others after each change.
foreach name, program : sweeps
  test(name, program, suite: 'sweeps', timeout: 900)
  test(name + ', some', program, env: {'WALRUS_TEST_EVERY': '5'}, suite: 'fault', timeout: 240)
endforeach

# One test body, every backend (temp_log.h): 'batch on memory', suite on-memory.
backends = ['fd', 'fd-no-uring', 'mmap', 'memory']
on_backends = {
  'acknowledge': ['unit', 'threads'],
  'acknowledge_model': ['unit', 'threads'],
  'acknowledged_file': ['unit'],
  'append_read': ['unit'],
  'batch': ['unit'],
  'clean_mark': ['unit'],
  'clean_mark_files': ['unit'],
  'clock_back': ['unit', 'threads'],
  'cursor': ['unit'],
  'cursor_errors': ['unit'],
  'cursor_worker': ['unit', 'threads'],
  'damaged_catalogue': ['unit'],
  'damaged_cursors': ['unit'],
  'failed_files': ['unit'],
  'figures': ['unit'],
  'group_cursors': ['unit', 'threads'],
  'groups': ['unit', 'threads'],
  'journal': ['unit', 'threads'],
  'kept': ['unit', 'threads'],
  'large_reads': ['unit', 'threads'],
  'meanwhile': ['unit', 'threads'],
  'names': ['unit'],
  'names_lost': ['unit'],
  'pending': ['unit'],
  'read_only': ['unit'],
  'read_spans': ['unit'],
  'recovery': ['unit'],
  'recovery_files': ['unit'],
  'reference_batches': ['unit', 'threads'],
  'reference_bugs': ['unit'],
  'reference_integrity': ['unit'],
  'reference_reads': ['unit', 'threads'],
  'retention': ['unit', 'threads'],
  'retention_age': ['unit', 'threads'],
  'seek': ['unit'],
  'segment_numbers': ['unit'],
  'settings': ['unit'],
  'shared_batch': ['unit', 'threads'],
  'shared_order': ['unit', 'threads'],
  'shared_recovery': ['unit'],
  'shared_threads': ['unit', 'threads'],
  'threads': ['unit', 'threads'],
  'trim': ['unit'],
  'watch': ['unit', 'threads'],
  'watch_races': ['unit', 'threads'],
}
programs = {}
foreach name, suites : on_backends
  program = executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka])
  programs += {name: program}
  foreach backend : backends
    # These two differ from fd in a few lines of I/O. They are looked at where that is cheap, and under TSan where they matter to threads.
    is_twin = backend in ['fd-no-uring', 'mmap']
    suites_here = is_twin ? ['long'] : suites
    if backend == 'fd' and name in ['journal', 'reference_batches', 'reference_reads', 'retention', 'retention_age']
      suites_here = ['unit'] # a minute under TSan, which sees the same threads on the simulated disk
    endif
    if is_twin and name in ['threads', 'shared_threads']
      suites_here += 'threads'
    endif
    test(name + ' on ' + backend, program, env: {'WALRUS_TEST_BACKEND': backend},
      suite: suites_here + ['on-' + backend], timeout: 180)
  endforeach
endforeach

# Thousands of openings: where they are cheap. (WALRUS_TEST_BACKEND=fd by hand.)
test('torn tail on memory', executable('test_torn_tail', 'test_torn_tail.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['long', 'on-memory'], timeout: 180)

# A disk that is full to the page. (Real ones: tests/fs/full_disk.sh.)
test('full disk on memory', executable('test_full_disk', 'test_full_disk.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 120)

test('messages on memory', executable('test_messages', 'test_messages.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 120)

test('space limits on memory', executable('test_space_limits', 'test_space_limits.c', include_directories: test_includes,
  link_with: temp_log, dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'},
  suite: ['unit', 'on-memory'], timeout: 120)

# What a check finds and a repair does; what an open and a read make of damage while the disk fails.
foreach name : ['check_places', 'damage_met', 'failing_reads', 'journal_limits', 'lost_sectors', 'repair']
  test(name + ' on memory', executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 120)
endforeach

# io_uring refused by the kernel: by the tests' own filters, and the bodies above with it refused from the beginning.
test('io_uring denied', executable('test_uring_denied', 'test_uring_denied.c', include_directories: test_includes,
  link_with: temp_log, dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
test('file systems', executable('test_file_systems', 'test_file_systems.c', include_directories: test_includes,
  link_with: temp_log, dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'fd'}, suite: 'unit', timeout: 120)
deny_io_uring = executable('deny_io_uring', '../support/deny_io_uring.c')
foreach denied : [['setup', 'EPERM'], ['setup', 'ENOSYS'], ['enter', 'EPERM'], ['enter', 'ENOSYS']]
  foreach name : ['batch', 'read_spans'] + (denied in [['setup', 'EPERM'], ['enter', 'ENOSYS']] ? ['recovery'] : [])
    test('@0@ with io_uring_@1@ @2@'.format(name, denied[0], denied[1]), deny_io_uring,
      args: denied + [programs[name]], env: {'WALRUS_TEST_BACKEND': 'fd'}, suite: [name == 'recovery' ? 'long' : 'unit', 'on-fd-no-uring'], timeout: 180)
  endforeach
endforeach

# About processes and directories, so on real files only.
on_files = {
  'process': ['unit', 'threads'],
  'reference_instances': ['unit', 'threads'],
}
foreach name, suites : on_files
  program = executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka])
  foreach backend : backends
    if backend != 'memory'
      test(name + ' on ' + backend, program, env: {'WALRUS_TEST_BACKEND': backend}, suite: suites + ['on-' + backend],
        timeout: 180)
    endif
  endforeach
endforeach
