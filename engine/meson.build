engine_private = include_directories('.')
engine_public = include_directories('include')

# Probes for tracers, where the header is there that makes them (systemtap-sdt-dev): docs/tracing.md.
probes = meson.get_compiler('c').has_header('sys/sdt.h', required: get_option('probes'))
if probes
  add_project_arguments('-DWALRUS_PROBES', language: 'c')
endif

# One static library per layer; tests/structure/test_includes.py checks that none includes a layer above its own. What
# they define is hidden, so that calls within the library are direct; nor does it leave the libraries that are installed.
base = static_library('walrus-base', 'base/checksum.c', 'base/checksum_fold.c', 'base/error.c', 'base/thread.c',
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: [isal, threads])
format = static_library('walrus-format', 'format/acknowledged_record.c', 'format/block_header.c', 'format/catalog_record.c', 'format/cursor_slot.c',
  'format/file_header.c', 'format/journal_frame.c', 'format/mark_record.c', 'format/name.c', 'format/record_header.c', 'format/record_run.c',
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', link_with: base)
io = static_library('walrus-io', 'io/io.c', 'io/io_fd.c', 'io/io_mmap.c', 'io/io_overlay.c', 'io/io_sigbus.c', 'io/io_uring.c', 'io/lock_file.c',
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: [uring, threads], link_with: base)
store_sources = files(
  'store/acknowledge.c',
  'store/acknowledged_file.c',
  'store/append.c',
  'store/batch.c',
  'store/batch_order.c',
  'store/batch_plan.c',
  'store/block_narrow.c',
  'store/block_runs.c',
  'store/block_scan.c',
  'store/block_walk.c',
  'store/catalog.c',
  'store/checkpoint.c',
  'store/clean_mark.c',
  'store/cursor.c',
  'store/cursor_file.c',
  'store/cursor_worker.c',
  'store/entries.c',
  'store/file_names.c',
  'store/flusher.c',
  'store/gaps.c',
  'store/group_cursor.c',
  'store/group_table.c',
  'store/head.c',
  'store/inspect.c',
  'store/inspect_mark.c',
  'store/inspect_meta.c',
  'store/inspect_names.c',
  'store/janitor.c',
  'store/journal.c',
  'store/journal_contents.c',
  'store/journal_replay.c',
  'store/log.c',
  'store/marker.c',
  'store/names.c',
  'store/kept.c',
  'store/outstanding.c',
  'store/prewrite.c',
  'store/read.c',
  'store/read_ahead.c',
  'store/read_stream.c',
  'store/recovery.c',
  'store/recovery_attach.c',
  'store/recovery_batches.c',
  'store/recovery_begin.c',
  'store/recovery_mark.c',
  'store/recovery_blocks.c',
  'store/recovery_cursors.c',
  'store/recovery_nodes.c',
  'store/recovery_topic.c',
  'store/recovery_windows.c',
  'store/sabotage.c',
  'store/repair.c',
  'store/repair_blocks.c',
  'store/repair_files.c',
  'store/repair_gaps.c',
  'store/repair_journal.c',
  'store/repair_meta.c',
  'store/repair_report.c',
  'store/retention.c',
  'store/scan_window.c',
  'store/seek.c',
  'store/segment_set.c',
  'store/shared_batch.c',
  'store/sync.c',
  'store/sync_figures.c',
  'store/sync_point.c',
  'store/topic.c',
  'store/topic_clock.c',
  'store/topic_faults.c',
  'store/log_settings.c',
  'store/topic_settings.c',
  'store/topic_table.c',
  'store/watch.c',
  'store/which_log.c',
)
store = static_library('walrus-store', store_sources,
  include_directories: [engine_private, engine_public], gnu_symbol_visibility: 'hidden', dependencies: [threads], link_with: [format, io])
api_sources = files(
  'api/api_append.c',
  'api/api_cursor.c',
  'api/api_groups.c',
  'api/api_error.c',
  'api/api_log.c',
  'api/api_names.c',
  'api/api_options.c',
  'api/api_read.c',
  'api/api_watch.c',
)

# For the daemon, the command line and the tests, which reach below the API.
walrus_whole = static_library('walrus-whole', api_sources,
  include_directories: [engine_private, engine_public], dependencies: [threads, uring, isal],
  link_whole: [base, format, io, store])
walrus_dep = declare_dependency(link_with: walrus_whole, include_directories: engine_public,
  dependencies: [threads, uring, isal])

# What is installed: both libraries show the names of the public headers and no other (tests/library/test_symbols.py).
symbol_map = files('walrus.map')
walrus_shared = shared_library('walrus', link_whole: walrus_whole, version: meson.project_version(), soversion: '0',
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'walrus.map', link_depends: symbol_map,
  dependencies: [threads, uring, isal], install: true)
# Else programs do not find it in /usr/local. Whoever is not root installs where the loader does not look anyway.
meson.add_install_script('sh', '-c', 'PATH=$PATH:/sbin:/usr/sbin; ldconfig 2>/dev/null || true', skip_if_destdir: true)
compiler = meson.get_compiler('c')
walrus_static = custom_target('libwalrus.a', input: ['localize.sh', walrus_whole], output: 'libwalrus.a',
  command: [find_program('sh'), '@INPUT0@', '@OUTPUT@', '@INPUT1@', find_program('ar'), find_program('objcopy'),
    compiler.cmd_array(), get_option('b_lto') and compiler.get_id() == 'gcc' ? ['-flinker-output=nolto-rel'] : []],
  install: true, install_dir: get_option('libdir'), build_by_default: true)

public_headers = files(
  'include/walrus/walrus.h',
  'include/walrus/walrus_consume.h',
  'include/walrus/walrus_error.h',
  'include/walrus/walrus_inspect.h',
  'include/walrus/walrus_repair.h',
)
install_headers(public_headers, subdir: 'walrus')
import('pkgconfig').generate(walrus_shared, name: 'walrus', description: 'message log engine: topics, batches, cursors',
  libraries_private: [uring, isal, threads])
