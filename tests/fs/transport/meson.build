mount_tests += {
  'with any libfuse': [files('any_libfuse.sh'), 'programs', 'programs'],
  'kernel limits': [files('kernel_limits.sh'), ['programs', 'threads'], ['programs', 'threads']],
  'thread order': [files('thread_order.sh'), ['programs', 'threads'], ['programs', 'threads']],
  'transport': [files('transport.sh'), 'programs', 'programs'],
}

test('mount busy poll', bash, args: files('busy_poll.sh'), env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS_TEST_TRANSPORT=plain'],
  depends: walrusfs, suite: ['programs', 'threads'], timeout: 120)

test('mount busy poll unit', executable('test_busy_poll', 'test_busy_poll.c', '../../../fs/transport/busy_poll.c', include_directories: test_includes,
  c_args: ['-U_FORTIFY_SOURCE'], link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=poll'], dependencies: cmocka), suite: 'unit')
test('mount kernel limits unit', executable('test_kernel_limits', 'test_kernel_limits.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: 'unit')
test('mount uring stages unit', executable('test_uring_stages', 'test_uring_stages.c', include_directories: test_includes,
  link_args: '-Wl,--wrap=uring_group_next_stage', dependencies: [fs_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
test('mount read_pace unit', executable('test_read_pace', 'test_read_pace.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
