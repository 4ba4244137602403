fs_sources = files(
  'mount_watch.c',
  'node_options.c',
  'option_record.c',
  'reclaim.c',
  'reload.c',
  'stale_nodes.c',
  'state/refusal.c',
)
subdir('line')
subdir('process')
subdir('helpers')
subdir('revive')
subdir('transport')
subdir('state')
subdir('consuming')
subdir('views')
subdir('jobs')
subdir('cache')
subdir('inotify')
subdir('callers')
subdir('remote')
subdir('ops')
subdir('status')
subdir('daemon')

seccomp = dependency('libseccomp', version: '>=2.5.2', required: get_option('seccomp'))
fuse = declare_dependency(dependencies: dependency('fuse3', version: '>=3.14'), compile_args: '-DFUSE_USE_VERSION=314')
dl = meson.get_compiler('c').find_library('dl', required: false) # part of the C library since glibc 2.34
fs_dependencies = [service_dep, fuse, dl, threads, uring, seccomp, microhttpd]
fs_arguments = seccomp.found() ? ['-DWALRUSFS_SECCOMP'] : []

# Everything but main(), so that tests and benchmarks can link the parts that they need.
fs_parts = static_library('walrus-fs', fs_sources, c_args: fs_arguments, dependencies: fs_dependencies)
fs_dep = declare_dependency(link_with: fs_parts, compile_args: fs_arguments, dependencies: fs_dependencies)
walrusfs = executable('walrusfs', 'main.c', objects: fs_parts.extract_all_objects(recursive: false), c_args: fs_arguments,
  dependencies: [fs_dependencies, with_network ? [raft_crc, raft_allocation] : []], install: true)

# For mount(8), which looks in /sbin only; and for systemd, which looks in both of these prefixes.
prefix = get_option('prefix')
helper_dir = get_option('mount_helper_dir')
if helper_dir == ''
  helper_dir = prefix in ['/usr', '/usr/local'] ? '/sbin' : prefix / 'sbin'
endif
fusermount = find_program('fusermount3', required: false)
installed_paths = {
  'walrusfs': prefix / get_option('bindir') / 'walrusfs',
  'walrus': prefix / get_option('bindir') / 'walrus',
  'fusermount3': fusermount.found() ? fusermount.full_path() : '/usr/bin/fusermount3',
}
mount_helper = configure_file(input: 'mount.walrusfs.in', output: 'mount.walrusfs', configuration: installed_paths,
  install: true, install_dir: helper_dir, install_mode: 'rwxr-xr-x')
systemd_unit = configure_file(input: 'walrusfs@.service.in', output: 'walrusfs@.service', configuration: installed_paths,
  install: true, install_dir: prefix / 'lib/systemd/system')
if with_network
  configure_file(input: 'walrusfs-remote@.service.in', output: 'walrusfs-remote@.service', configuration: installed_paths,
    install: true, install_dir: prefix / 'lib/systemd/system')
endif
if with_network and get_option('tools')
  configure_file(input: 'walrus-node@.service.in', output: 'walrus-node@.service', configuration: installed_paths,
    install: true, install_dir: prefix / 'lib/systemd/system')
endif
if get_option('tools')
  configure_file(input: 'walrus-copy@.service.in', output: 'walrus-copy@.service', configuration: installed_paths,
    install: true, install_dir: prefix / 'lib/systemd/system')
endif

install_data('../docs/prometheus/walrus.rules.yml', install_dir: get_option('datadir') / 'walrus/prometheus')
