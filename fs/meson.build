walrusfs_sources = files(
  'access.c',
  'attributes.c',
  'batch_parser.c',
  'budget.c',
  'busy_poll.c',
  'call_filter.c',
  'caller_kind.c',
  'colocation.c',
  'config_file.c',
  'confinement.c',
  'consumer.c',
  'control_calls.c',
  'control_calls_list.c',
  'control_calls_read.c',
  'control_message.c',
  'control_request.c',
  'control_server.c',
  'control_session.c',
  'cut_entry.c',
  'daemon.c',
  'durable_writes.c',
  'entry_runs.c',
  'error_list.c',
  'figures.c',
  'file_batch.c',
  'file_config.c',
  'file_consume.c',
  'file_cursor.c',
  'file_follow.c',
  'file_lock.c',
  'file_take.c',
  'file_records.c',
  'file_stat.c',
  'file_text.c',
  'file_topic.c',
  'file_walrus.c',
  'framing.c',
  'groups.c',
  'guard.c',
  'held_entries.c',
  'json.c',
  'log_report.c',
  'loop.c',
  'main.c',
  'metrics.c',
  'mount_watch.c',
  'mounter.c',
  'mountpoint.c',
  'node_table.c',
  'notify.c',
  'offset_text.c',
  'op_attributes.c',
  'op_directory.c',
  'op_file.c',
  'op_lock.c',
  'op_namespace.c',
  'op_open.c',
  'op_poll.c',
  'op_xattr.c',
  'open_file.c',
  'operations.c',
  'option_values.c',
  'options.c',
  'reclaim.c',
  'reload.c',
  'report.c',
  'request.c',
  'sandbox.c',
  'stale_nodes.c',
  'text.c',
  'topic_config.c',
  'topic_uses.c',
  'transport.c',
  'uring_entry.c',
  'uring_group.c',
  'uring_nudge.c',
  'uring_queue.c',
  'view.c',
  'waiting.c',
  'workers.c',
)

seccomp = dependency('libseccomp', version: '>=2.5.2', required: get_option('seccomp'))
seccomp_arguments = seccomp.found() ? ['-DWALRUSFS_SECCOMP'] : []
walrusfs = executable('walrusfs', walrusfs_sources,
  c_args: ['-DFUSE_USE_VERSION=314'] + seccomp_arguments,
  dependencies: [walrus_dep, dependency('fuse3', version: '>=3.14'), dependency('threads'), uring, seccomp],
  install: true,
)

# For mount(8), which looks in /sbin only; and for systemd, which looks in both of these prefixes.
prefix = get_option('prefix')
helper_dir = get_option('mount_helper_dir')
if helper_dir == ''
  helper_dir = prefix in ['/usr', '/usr/local'] ? '/sbin' : prefix / 'sbin'
endif
fusermount = find_program('fusermount3', required: false)
installed_paths = {
  'walrusfs': prefix / get_option('bindir') / 'walrusfs',
  'fusermount3': fusermount.found() ? fusermount.full_path() : '/usr/bin/fusermount3',
}
mount_helper = configure_file(input: 'mount.walrusfs.in', output: 'mount.walrusfs', configuration: installed_paths,
  install: true, install_dir: helper_dir, install_mode: 'rwxr-xr-x')
systemd_unit = configure_file(input: 'walrusfs@.service.in', output: 'walrusfs@.service', configuration: installed_paths,
  install: true, install_dir: prefix / 'lib/systemd/system')

# What the transports cost by themselves: `walrus bench mount`.
walrusfs_null = executable('walrusfs-null', 'null_mount.c', 'busy_poll.c', 'colocation.c', 'daemon.c', 'loop.c', 'node_table.c', 'report.c', 'request.c', 'transport.c',
  'uring_entry.c', 'uring_group.c', 'uring_nudge.c', 'uring_queue.c', 'workers.c',
  c_args: ['-DFUSE_USE_VERSION=314'],
  dependencies: [walrus_dep, dependency('fuse3', version: '>=3.14'), threads, uring],
)

# The least that a FUSE server with direct I/O takes: `walrus bench mount`.
walrusfs_bare = executable('walrusfs-bare', 'bare_mount.c', c_args: ['-DFUSE_USE_VERSION=314'],
  dependencies: dependency('fuse3', version: '>=3.14'))
