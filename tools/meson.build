jansson = dependency('jansson', version: '>=2.14')
math = meson.get_compiler('c').find_library('m', required: false)
curses = dependency('ncursesw', required: get_option('top'))

# Programs that only walrus runs are installed outside the PATH. It finds them by a relative path.
private_dir = get_option('libexecdir') / 'walrus'
private_dir_from_bindir = run_command(find_program('python3'), '-c', 'import os, sys; print(os.path.relpath(*sys.argv[1:]))',
  get_option('prefix') / private_dir, get_option('prefix') / get_option('bindir'), check: true).stdout().strip()
program_places = ['-DPRIVATE_DIR_FROM_BINDIR="@0@"'.format(private_dir_from_bindir)]

tool_main = files('main.c')
tool_sources = files('cli/programs.c', 'cmd/cmd_bench.c')
tool_dependencies = [service_dep, jansson, threads, curses, math, zstd]
subdir('cli')
subdir('feed')
subdir('report')
subdir('worker')
subdir('consume')
subdir('queue')
subdir('pipe')
subdir('server')
subdir('cmd')
subdir('copy')
subdir('import')
subdir('grep')

tool_parts = static_library('walrus-tool', tool_sources, c_args: program_places, dependencies: tool_dependencies)
tool_dep = declare_dependency(link_with: tool_parts, dependencies: tool_dependencies)
subdir('bench')

# ASan adds megabytes of pointers. Relocating them takes a fifth of a short command, and the tests run thousands.
tool_link_args = get_option('b_sanitize').contains('address') and not get_option('b_pie') ? ['-no-pie'] : []

# A static program, as in the tarball, cannot load a library.
is_static = '-static-pie' in get_option('c_link_args') or '-static' in get_option('c_link_args') or get_option('prefer_static')
lazy_openssl = openssl.found() and not is_static ? files('cli/lazy_openssl.c') : []

# link_depends: a test that builds walrus also gets the programs that `walrus bench` and its --help need.
walrus_tool = executable('walrus', tool_main, lazy_openssl, dependencies: [tool_dep, meson.get_compiler('c').find_library('dl', required: false)],
  link_depends: with_tests ? walrus_bench : [], link_args: tool_link_args, install: true)

# meson test --benchmark takes about an hour, and with --test-args=--quick a few minutes.
benchmark('bench all', walrus_tool, args: ['bench', 'all', '--output', meson.project_build_root() / 'bench-results'],
  depends: walrus_bench + (get_option('mount') ? [walrusfs] : []), timeout: 7200)

install_data('../docs/grafana/walrus.json', install_dir: get_option('datadir') / 'walrus' / 'grafana')
install_data('trace/sync-latency.bt', 'trace/slow-calls.bt', install_dir: get_option('datadir') / 'walrus' / 'trace', install_mode: 'rwxr-xr-x')

if with_network
  subdir('client')
endif
subdir('completion')
