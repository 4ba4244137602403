engine_private = include_directories('.')
engine_public = include_directories('include')

# Probes for tracers, where the header is there that makes them (systemtap-sdt-dev): docs/internals/tracing.md.
probes = meson.get_compiler('c').has_header('sys/sdt.h', required: get_option('probes'))
if probes
  add_project_arguments('-DWALRUS_PROBES', language: 'c')
endif

# One static library per layer; tests/structure/test_includes.py checks that none includes a layer above its own. What
# they define is hidden, so that calls within the library are direct; nor does it leave the libraries that are installed.
base = static_library('walrus-base', 'base/checksum.c', 'base/checksum_fold.c', 'base/error.c', 'base/thread.c',
  'base/siphash.c', 'base/stamp.c', 'base/system_clock.c', 'base/value_text.c',
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: [isal, threads])
format = static_library('walrus-format', 'format/acknowledged_record.c', 'format/block_header.c', 'format/catalog_record.c', 'format/cursor_slot.c',
  'format/entry_id.c', 'format/file_header.c', 'format/journal_frame.c', 'format/line_run.c', 'format/logged_time.c', 'format/manifest.c', 'format/mark_record.c', 'format/metadata.c', 'format/name.c', 'format/not_before.c', 'format/note_record.c', 'format/pack_frame.c', 'format/pack_index.c', 'format/pack_sections.c', 'format/position_record.c', 'format/queue_record.c', 'format/record_header.c', 'format/record_run.c',
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: zstd, link_with: base)
io = static_library('walrus-io', 'io/cache_id.c', 'io/hard_links.c', 'io/held_files.c', 'io/io.c', 'io/io_changes.c', 'io/io_fd.c', 'io/io_mirror.c', 'io/io_mmap.c', 'io/io_overlay.c', 'io/io_sigbus.c', 'io/io_uring.c', 'io/lock_file.c',
  'io/ballast.c', 'io/drawing.c', 'io/freed_space.c', 'io/overwrite.c', 'io/own_space.c', 'io/populator.c', 'io/reserve_ahead.c', 'io/zero_fill.c',
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: [uring, threads], link_with: base)
store_sources = []
subdir('store/files')
subdir('store/block')
subdir('store/state')
subdir('store/topic')
subdir('store/read')
subdir('store/write')
subdir('store/claims')
subdir('store/queue')
subdir('store/consume')
subdir('store/jobs')
subdir('store/retain')
subdir('store/pack')
subdir('store/log')
subdir('store/check')
subdir('store/backup')
# The tests' sabotaged copy of the store has no assertions, because it must show that a loss is found without them.
assertions = get_option('assertions') ? ['-DWALRUS_ASSERTIONS'] : []
store = static_library('walrus-store', store_sources, c_args: assertions,
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: [threads], link_with: [format, io])
api_sources = files(
  'api/api_append.c',
  'api/api_backup.c',
  'api/api_backup_run.c',
  'api/api_broker.c',
  'api/api_compress.c',
  'api/api_cursor.c',
  'api/api_deadlines.c',
  'api/api_groups.c',
  'api/api_holders.c',
  'api/api_error.c',
  'api/api_files.c',
  'api/api_jobs.c',
  'api/api_locks.c',
  'api/api_log.c',
  'api/api_logged.c',
  'api/api_metadata.c',
  'api/api_names.c',
  'api/api_nonblock.c',
  'api/api_once.c',
  'api/api_budget.c',
  'api/api_calls.c',
  'api/api_options.c',
  'api/api_point.c',
  'api/api_point_source.c',
  'api/api_queue.c',
  'api/api_read.c',
  'api/api_replica.c',
  'api/api_replica_check.c',
  'api/api_retention.c',
  'api/api_room.c',
  'api/api_transit.c',
  'api/api_undo.c',
  'api/api_watch.c',
)

# For the daemon, the command line and the tests, which reach below the API.
walrus_whole = static_library('walrus-whole', api_sources, c_args: assertions,
  include_directories: [engine_private, engine_public], dependencies: [threads, uring, isal, zstd],
  link_whole: [base, format, io, store])
walrus_dep = declare_dependency(link_with: walrus_whole, include_directories: engine_public,
  dependencies: [threads, uring, isal, zstd])

# What is installed: both libraries show the names of the public headers and no other (tests/library/test_symbols.py).
# The remaining headers in include/walrus declare their calls as hidden.
with_library = get_option('library')
symbol_map = files('walrus.map')
walrus_shared = shared_library('walrus', link_whole: walrus_whole, version: '1.0.0', soversion: '1',
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'walrus.map', link_depends: symbol_map,
  dependencies: [threads, uring, isal, zstd], install: with_library, build_by_default: with_library)
# Else programs do not find it in /usr/local. Whoever is not root installs where the loader does not look anyway.
meson.add_install_script('sh', '-c', 'PATH=$PATH:/sbin:/usr/sbin; ldconfig 2>/dev/null || true', skip_if_destdir: true)
compiler = meson.get_compiler('c')

# Programs link the static library with -luring -lisal -pthread alone, so it contains zstd. That takes an archive of zstd
# that can also become part of a shared object, once its names are hidden.
zstd_dir = zstd.get_variable(pkgconfig: 'libdir', default_value: '/usr/lib')
contains_zstd = compiler.links('int main(void) { return 0; }', name: 'libzstd.a can be part of libwalrus.a',
  args: ['-shared', '-fPIC', '-L' + zstd_dir, '-Wl,-u,ZSTD_compressCCtx,-u,ZSTD_decompressDCtx,-l:libzstd.a,--exclude-libs=ALL'])
static_dependencies = [uring, isal, threads] + (contains_zstd ? [] : [zstd])
walrus_static = custom_target('libwalrus.a', input: ['localize.sh', walrus_whole], output: 'libwalrus.a',
  command: [find_program('sh'), '@INPUT0@', '@OUTPUT@', '@INPUT1@', contains_zstd ? zstd_dir : '-',
    find_program('ar'), find_program('objcopy'), compiler.cmd_array(),
    get_option('b_lto') and compiler.get_id() == 'gcc' ? ['-flinker-output=nolto-rel'] : []],
  install: with_library, install_dir: get_option('libdir'), build_by_default: with_library)

public_headers = files(
  'include/walrus/walrus.h',
  'include/walrus/walrus_backup.h',
  'include/walrus/walrus_compress.h',
  'include/walrus/walrus_consume.h',
  'include/walrus/walrus_error.h',
  'include/walrus/walrus_inspect.h',
  'include/walrus/walrus_jobs.h',
  'include/walrus/walrus_metadata.h',
  'include/walrus/walrus_once.h',
  'include/walrus/walrus_repair.h',
  'include/walrus/walrus_undo.h',
)
if with_library
  install_headers(public_headers, subdir: 'walrus')
  import('pkgconfig').generate(walrus_shared, name: 'walrus', description: 'message log engine: topics, batches, cursors',
    libraries_private: static_dependencies)
  if contains_zstd
    install_data('LICENSE.zstd', install_dir: get_option('datadir') / 'doc/walrus')
  endif
endif
