support_sources = files(
  '../support/memory_disk.c', '../support/memory_disk_crash.c', '../support/memory_disk_io.c',
  '../support/memory_disk_names.c', '../support/memory_disk_save.c', '../support/memory_image.c')
support = static_library('test-support', support_sources, include_directories: test_includes,
  dependencies: [threads, walrus_dep])
temp_log = static_library('test-temp-log',
  'support/background.c', 'support/temp_files.c', 'support/temp_log.c', 'support/temp_process.c',
  include_directories: test_includes, link_with: support, dependencies: [threads, walrus_dep, cmocka])

# MALLOC_PERTURB_ fills the large buffers of each open, which can double the time of a test that opens thousands of logs.
many_opens = {'MALLOC_PERTURB_': '0'}
with_many_opens = ['clean_mark', 'damage_met', 'recovery', 'recovery_files', 'repair', 'repair_journal', 'repair_packs']

# Each folder lists its tests. The loops below say what each list means.
plain_tests = {}
on_backends = {}
on_memory = {}
on_files = {}
subdir('backup')
subdir('base')
subdir('check')
subdir('consume')
subdir('jobs')
subdir('files')
subdir('format')
subdir('io')
subdir('log')
subdir('pack')
subdir('read')
subdir('reference')
subdir('retain')
subdir('topic')
subdir('write')

# What knows no backend.
foreach name, source : plain_tests
  test(name, executable('test_' + name, source, include_directories: test_includes,
    link_with: temp_log, dependencies: [walrus_dep, cmocka, uring]), suite: 'unit', timeout: 120)
endforeach
test('mmap', executable('test_mmap', 'io/test_mmap.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
test('gathering', executable('test_gathering', 'files/test_gathering.c', include_directories: test_includes,
  link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=sched_yield'], dependencies: [walrus_dep, cmocka]), suite: 'unit')
test('overtaken', executable('test_overtaken', 'retain/test_overtaken.c', include_directories: test_includes, link_with: temp_log,
  link_args: '-Wl,--wrap=pthread_mutex_lock', dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
test('catalog tail', executable('test_catalog_tail', 'files/test_catalog_tail.c', include_directories: test_includes,
  link_with: support, dependencies: [walrus_dep, cmocka]), env: many_opens, suite: 'unit', timeout: 120)
test('memory disk', executable('test_memory_disk', 'io/test_memory_disk.c', include_directories: test_includes,
  link_with: support, dependencies: [walrus_dep, cmocka]), suite: ['unit', 'long'], timeout: 120)
test('crash model', executable('test_crash_model', 'sweeps/test_crash_model.c', '../crash/crash_model.c',
  include_directories: test_includes, link_with: [support, temp_log], dependencies: [walrus_dep, cmocka]),
  suite: 'unit', timeout: 120)
fault_sources = files('sweeps/fault_rig.c', 'sweeps/fault_rig_consume.c', 'sweeps/fault_sweeps.c', '../crash/crash_model.c', '../crash/crash_verify.c')
faults = executable('test_faults', 'sweeps/test_faults.c', fault_sources, include_directories: test_includes,
  link_with: support, dependencies: [walrus_dep, cmocka])
sweeps = {'faults': faults}

# The engine's allocations fail, those of the test do not (allocation_faults.h).
real_allocations = ['-Dmalloc=real_malloc', '-Dcalloc=real_calloc', '-Drealloc=real_realloc', '-Dstrdup=real_strdup']
allocation_wraps = ['-Wl,--wrap=malloc', '-Wl,--wrap=calloc', '-Wl,--wrap=realloc', '-Wl,--wrap=strdup']
only_the_engine = static_library('test-allocations', 'sweeps/allocation_faults.c', fault_sources, support_sources, 'sweeps/file_work.c',
  include_directories: [test_includes, include_directories('../../engine/include')], pic: false, build_by_default: false,
  c_args: real_allocations)
sweeps += {'allocations': executable('test_allocations', 'sweeps/test_allocations.c', c_args: real_allocations,
  link_whole: only_the_engine, include_directories: test_includes,
  link_args: allocation_wraps,
  dependencies: [walrus_dep, cmocka])}

foreach name, source : {'failing_calls': 'consume/test_failing_calls.c', 'failing_batches': 'write/test_failing_batches.c',
    'cursor_edges': 'consume/test_cursor_edges.c', 'failing_saves': 'consume/test_failing_saves.c'}
  test(name + ' on memory', executable('test_' + name, source, c_args: real_allocations, link_whole: only_the_engine,
    link_with: temp_log, include_directories: test_includes, link_args: allocation_wraps, dependencies: [walrus_dep, cmocka]),
    env: many_opens + {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 120)
endforeach

# Opens of a small log, in which each allocation fails once (log/troubled_opens.h).
foreach name : ['journal', 'marks', 'names', 'twins']
  test('recovery of ' + name, executable('test_recovery_' + name, 'log/test_recovery_' + name + '.c',
    link_whole: only_the_engine, link_with: temp_log, include_directories: test_includes,
    link_args: allocation_wraps,
    dependencies: [walrus_dep, cmocka]), env: many_opens + {'WALRUS_TEST_BACKEND': 'memory'},
    suite: ['unit', 'on-memory'], timeout: 120)
endforeach

# The engine's system calls, and what comes back from its io_uring (syscall_faults.h).
syscall_wraps = []
foreach name : ['pread64', 'pwrite64', 'pwritev64', 'pwritev64v2', 'fdatasync', 'fsync', 'fallocate64', 'ftruncate64', 'fstat64',
    'lseek64', 'renameat', 'unlinkat', 'mkdirat', 'flock', 'fdopendir', 'readdir64', 'mmap64', 'openat64', 'syscall',
    'io_uring_queue_init', 'io_uring_submit_and_wait']
  syscall_wraps += '-Wl,--wrap=' + name
endforeach
sweeps += {'system calls': executable('test_syscalls', 'sweeps/test_syscalls.c', 'sweeps/syscall_faults.c', 'sweeps/file_work.c',
  include_directories: test_includes, link_args: syscall_wraps, dependencies: [walrus_dep, cmocka])}

# All places take minutes. The seed chooses which fifth of them the short form tries.
foreach name, program : sweeps
  test(name, program, suite: ['unit', 'long'], timeout: 900)
  test(name + ', some', program, env: many_opens + {'WALRUS_TEST_EVERY': '5'},
    suite: ['unit'] + (name == 'system calls' ? ['long'] : []), timeout: 240)
endforeach

# One test body, every backend (temp_log.h): 'batch on memory', suite on-memory.
backends = ['fd', 'fd-no-uring', 'mmap', 'memory']
# The quick tier runs each body on the simulated disk, and these also on real files.
fixed_on_fd = ['append_read', 'batch', 'clean_mark_files', 'cursor', 'false_sizes', 'packs', 'replica', 'space',
  'trim', 'undo', 'unique']
programs = {}
foreach name, entry : on_backends
  source = entry[0]
  suites = entry[1]
  program = executable('test_' + name, source, include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka])
  programs += {name: program}
  foreach backend : backends
    # These two differ from fd in a few lines of I/O. They are looked at where that is cheap, and under TSan where they matter to threads.
    is_twin = backend in ['fd-no-uring', 'mmap']
    suites_here = is_twin ? ['plain'] : suites
    if backend == 'fd' and name in ['journal', 'reference_batches', 'reference_reads', 'retention', 'retention_age']
      suites_here = ['unit'] # a minute under TSan, which sees the same threads on the simulated disk
    endif
    if is_twin and name in ['threads', 'shared_threads']
      suites_here += 'threads'
    endif
    if is_twin or (backend == 'fd' and name not in fixed_on_fd)
      suites_here += 'long'
    endif
    more_env = backend == 'memory' and name in with_many_opens ? many_opens : {}
    test(name + ' on ' + backend, program, env: more_env + {'WALRUS_TEST_BACKEND': backend},
      suite: suites_here + ['on-' + backend], timeout: 180)
  endforeach
endforeach

# Thousands of openings: where they are cheap. (WALRUS_TEST_BACKEND=fd by hand.)
test('torn tail on memory', executable('test_torn_tail', 'log/test_torn_tail.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['plain', 'long', 'on-memory'], timeout: 180)

# A disk that is full to the page. (Real ones: tests/fs/views/full_disk.sh.)
test('full disk on memory', executable('test_full_disk', 'retain/test_full_disk.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 120)

test('messages on memory', executable('test_messages', 'base/test_messages.c', include_directories: test_includes, link_with: temp_log,
  dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 120)

test('space limits on memory', executable('test_space_limits', 'retain/test_space_limits.c', include_directories: test_includes,
  link_with: temp_log, dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'memory'},
  suite: ['unit', 'on-memory'], timeout: 120)

# What a check finds and a repair does; what an open and a read make of damage while the disk fails.
foreach name, source : on_memory
  program = executable('test_' + name, source, include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka])
  programs += {name: program}
  test(name + ' on memory', program, env: (name in with_many_opens ? many_opens : {}) + {'WALRUS_TEST_BACKEND': 'memory'},
    suite: ['unit', 'on-memory'] + (name in ['deadlines', 'ordered', 'reserve', 'results'] ? ['threads'] : []), timeout: 120)
endforeach
# Each sync of the simulated disk takes time in proportion to the file, so a million would take too long.
test('300000 jobs passed over', programs['many_passed'], env: {'WALRUS_TEST_BACKEND': 'memory', 'WALRUS_TEST_JOBS': '300000'},
  suite: ['plain', 'long'], timeout: 1800)

# io_uring refused by the kernel: by the tests' own filters, and the bodies above with it refused from the beginning.
uring_denied = executable('test_uring_denied', 'io/test_uring_denied.c', include_directories: test_includes,
  link_with: temp_log, dependencies: [walrus_dep, cmocka])
test('io_uring denied', uring_denied, suite: 'unit', timeout: 120)
test('io_uring denied by the sysctl', uring_denied, args: 'sysctl', env: {'WALRUS_TEST_ALONE': '1'}, suite: ['unit', 'long'],
  is_parallel: false, timeout: 120)
test('file systems', executable('test_file_systems', 'io/test_file_systems.c', include_directories: test_includes,
  link_with: temp_log, dependencies: [walrus_dep, cmocka]), env: {'WALRUS_TEST_BACKEND': 'fd'}, suite: 'unit', timeout: 120)
deny_io_uring = executable('deny_io_uring', '../support/deny_io_uring.c')
foreach denied : [['setup', 'EPERM'], ['setup', 'ENOSYS'], ['enter', 'EPERM'], ['enter', 'ENOSYS']]
  foreach name : ['batch', 'read_spans'] + (denied in [['setup', 'EPERM'], ['enter', 'ENOSYS']] ? ['recovery'] : [])
    test('@0@ with io_uring_@1@ @2@'.format(name, denied[0], denied[1]), deny_io_uring,
      args: denied + [programs[name]], env: {'WALRUS_TEST_BACKEND': 'fd'}, suite: [name == 'recovery' ? 'plain' : 'unit', 'long', 'on-fd-no-uring'], timeout: 180)
  endforeach
endforeach

# About processes and directories, so on real files only.
foreach name, entry : on_files
  source = entry[0]
  suites = entry[1]
  program = executable('test_' + name, source, include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka])
  foreach backend : backends
    if backend != 'memory'
      test(name + ' on ' + backend, program, env: {'WALRUS_TEST_BACKEND': backend},
        suite: suites + ['on-' + backend] + (backend == 'fd' ? [] : ['long']), timeout: 180)
    endif
  endforeach
endforeach
