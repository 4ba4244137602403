jansson = dependency('jansson', version: '>=2.14')
math = meson.get_compiler('c').find_library('m', required: false)
curses = dependency('ncursesw', required: get_option('top'))

tool_sources = files('main.c')
subdir('cli')
subdir('report')
subdir('queue')
subdir('cmd')
subdir('import')
subdir('bench')

walrus_tool = executable('walrus', tool_sources, dependencies: [service_dep, jansson, threads, curses, math, uring, isal], install: true)

# meson test --benchmark: some five minutes; --test-args=--quick for half of one, --test-args=--full for half an hour.
benchmark('bench all', walrus_tool, args: ['bench', 'all', '--output', meson.project_build_root() / 'bench-results'],
  depends: get_option('mount') ? [walrusfs, walrusfs_null, walrusfs_bare] : [], timeout: 3600)

install_data('../docs/grafana/walrus.json', install_dir: get_option('datadir') / 'walrus' / 'grafana')
install_data('trace/sync-latency.bt', 'trace/slow-calls.bt', install_dir: get_option('datadir') / 'walrus' / 'trace', install_mode: 'rwxr-xr-x')

subdir('completion')
