# The mount, through real tools. WALRUS_TEST_DATA: a directory with real logs (*.log), else lines are made up.
fs_environment = environment()
fs_environment.set('WALRUSFS', walrusfs.full_path())
fs_environment.set('WALRUS', walrus_tool.full_path())
fs_environment.set('MOUNT_HELPER', meson.project_build_root() / 'fs/mount.walrusfs')
fs_environment.set('SYSTEMD_UNIT', meson.project_build_root() / 'fs/walrusfs@.service')

# Not in every build (tests/run): who judges by time runs where nothing is slow, who takes a minute under TSan not there.
elsewhere = {'responsive': 'long', 'limits': 'long', 'hostile': 'asan', 'transport': 'asan', 'views': 'asan'}
# And where nothing happens at once TSan has nothing to see. (Of crashes it sees those through io_uring.)
foreach name : ['append_only', 'bench', 'config', 'crash', 'cursor', 'damage', 'figures', 'full_disk', 'harmless', 'long_lines', 'namespace', 'overtaken', 'owner', 'permissions',
    'read_only', 'semantics', 'service', 'socket', 'start_stop', 'ways']
  elsewhere += {name: 'asan'}
endforeach
foreach name : [
    'ack',
    'append_only',
    'batch',
    'bench',
    'config',
    'consume',
    'cursor',
    'crash',
    'damage',
    'figures',
    'full_disk',
    'groups',
    'harmless',
    'hostile',
    'limits',
    'locks',
    'long_lines',
    'namespace',
    'overtaken',
    'owner',
    'permissions',
    'poll',
    'queue',
    'read_only',
    'responsive',
    'service',
    'semantics',
    'socket',
    'start_stop',
    'told',
    'transport',
    'trim',
    'waiting',
    'views',
    'ways',
    'write',
    'writers',
  ]
  test('mount ' + name, bash, args: files(name + '.sh'), env: fs_environment,
    depends: [walrusfs, walrusfs_null, walrusfs_bare, walrus_tool], suite: elsewhere.get(name, 'fs'), timeout: 120)
endforeach

test('mount busy poll', bash, args: files('busy_poll.sh'), env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS_TEST_TRANSPORT=plain'],
  depends: walrusfs, suite: 'fs', timeout: 120)

# Alone, since it needs an idle CPU.
foreach transport : ['plain', 'uring']
  test('mount colocation, ' + transport, bash, args: files('colocation.sh'),
    env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS_TEST_TRANSPORT=' + transport], depends: walrusfs, suite: 'fs', is_parallel: false, timeout: 120)
endforeach

test('mount both ways', python, args: [files('both_ways.py')], env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'long',
  timeout: 300)

# The same through io_uring, where the kernel has it and root may switch it on.
uring_environment = environment()
uring_environment.set('WALRUSFS', walrusfs.full_path())
uring_environment.set('WALRUS', walrus_tool.full_path())
uring_environment.set('WALRUS_TEST_TRANSPORT', 'uring')
foreach name : ['consume', 'crash', 'groups', 'locks', 'poll', 'responsive', 'told', 'trim', 'views', 'waiting', 'write',
    'writers']
  test('mount ' + name + ' through io_uring', bash, args: files(name + '.sh'), env: uring_environment,
    depends: [walrusfs, walrus_tool], suite: {'crash': 'threads', 'responsive': 'by-hand'}.get(name, elsewhere.get(name, 'fs')), timeout: 120)
endforeach

# What is preloaded has no place before a sanitizer's library.
if get_option('b_sanitize') == 'none'
  held_reply = shared_library('held_reply', 'held_reply.c',
    dependencies: [uring, meson.get_compiler('c').find_library('dl', required: false)])
  escape = shared_library('escape', 'escape.c', dependencies: meson.get_compiler('c').find_library('dl', required: false))
  test('mount confined', bash, args: files('confined.sh'), env: ['WALRUSFS=' + walrusfs.full_path(), 'ESCAPE_LIBRARY=' + escape.full_path()],
    depends: [walrusfs, escape], suite: 'long', timeout: 120)
  foreach transport : ['plain', 'uring'] # nor is a sanitizer's memory that of the daemon
    test('mount memory, ' + transport, bash, args: files('memory.sh'),
      env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS_TEST_TRANSPORT=' + transport], depends: walrusfs, suite: 'long', timeout: 120)
  endforeach
  test('mount delivery', bash, args: files('delivery.sh'), env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS=' + walrus_tool.full_path(),
    'HELD_REPLY_LIBRARY=' + held_reply.full_path()], depends: [walrusfs, walrus_tool, held_reply], suite: 'long', timeout: 120)
endif

# A short soak; the long one is run by hand (docs/testing.md).
soak_environment = environment()
soak_environment.set('WALRUSFS', walrusfs.full_path())
soak_environment.set('WALRUS', walrus_tool.full_path())
if get_option('b_sanitize') != 'none'
  soak_environment.set('SOAK_SANITIZED', '1') # memory grows by what the sanitizer keeps
endif
# The commands of the pages, and how many lines of each at least say what they print.
foreach page, count : {'README': 4, 'docs/cookbook': 20, 'docs/mount': 18, 'docs/command-line': 12, 'docs/running': 2, 'docs/durability': 4}
  test('mount page ' + page, python, args: [files('pages.py', '../../' + page + '.md'), count.to_string()], env: soak_environment,
    depends: [walrusfs, walrus_tool], suite: 'long', timeout: 200)
endforeach
test('mount quickstart', bash, args: files('quickstart.sh'), env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'long')
test('mount containers', bash, args: files('containers.sh'), env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'long', timeout: 120)
test('mount demo', bash, args: ['-c', 'mkdir -p "$1" && ln -sf "$WALRUSFS" "$WALRUS" "$1" && PATH=$1:$PATH exec python3 "$2" --check', 'demo',
  meson.current_build_dir() / 'demo-bin', files('../../docs/demo/record.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: 'long', timeout: 120)
test('mount soak', python, args: [files('../soak/soak.py'), '--minutes', '0.15'], env: soak_environment,
  depends: [walrusfs, walrus_tool], suite: 'asan', timeout: 300)

# What the mount is made of and knows nothing of FUSE.
foreach name : ['batch_parser', 'budget', 'entry_runs', 'file_lock', 'framing', 'node_table', 'offset_text', 'topic_uses']
  test('mount ' + name + ' unit', executable('test_' + name, 'test_' + name + '.c', '../../fs/' + name + '.c',
    name in ['batch_parser', 'entry_runs', 'framing'] ? ['../../fs/budget.c'] : [],
    include_directories: test_includes, dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach

test('mount call_filter unit', executable('test_call_filter', 'test_call_filter.c', '../../fs/call_filter.c', c_args: seccomp_arguments,
  include_directories: test_includes, dependencies: [cmocka, threads, seccomp]), suite: 'unit', timeout: 120)

test('mount colocation unit', executable('test_colocation', 'test_colocation.c', '../../fs/colocation.c', include_directories: test_includes,
  dependencies: [cmocka, threads]), suite: ['unit', 'threads'], is_parallel: false, timeout: 120)

test('mount workers unit', executable('test_workers', 'test_workers.c', '../../fs/workers.c', include_directories: test_includes,
  dependencies: [cmocka, threads]), suite: ['unit', 'threads'], timeout: 120)

test('mount busy poll unit', executable('test_busy_poll', 'test_busy_poll.c', '../../fs/busy_poll.c', include_directories: test_includes,
  c_args: ['-U_FORTIFY_SOURCE'], link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=poll'], dependencies: cmocka), suite: 'unit')

test('mount confinement unit', executable('test_confinement', 'test_confinement.c', '../../fs/confinement.c', include_directories: test_includes,
  dependencies: [cmocka, threads]), suite: 'unit', timeout: 120)

# The control socket, with a server in the test's own process.
control_rig = static_library('test-control-rig', 'control_rig.c', '../../fs/control_calls.c', '../../fs/control_calls_list.c',
  '../../fs/control_calls_read.c',
  '../../fs/control_message.c', '../../fs/control_request.c', '../../fs/control_server.c', '../../fs/control_session.c',
  '../../fs/consumer.c', '../support/no_mount.c',
  include_directories: test_includes, dependencies: [walrus_dep, cmocka, threads])
foreach name : ['control', 'control_fuzz', 'control_message']
  test('mount ' + name + ' unit', executable('test_' + name, 'test_' + name + '.c', link_with: control_rig,
    include_directories: test_includes, dependencies: [walrus_dep, cmocka, threads]), suite: ['unit', 'threads'], timeout: 120)
endforeach

test('mount consumer unit', executable('test_consumer', 'test_consumer.c', link_with: control_rig, link_args: '-Wl,--wrap=walrus_cursor_read',
  include_directories: test_includes, dependencies: [walrus_dep, cmocka, threads]), suite: 'unit', timeout: 120)

foreach name, sources : {'json': ['json', 'text'], 'error_list': ['error_list', 'text']}
  objects = []
  foreach source : sources
    objects += '../../fs/' + source + '.c'
  endforeach
  test('mount ' + name + ' unit', executable('test_' + name, 'test_' + name + '.c', objects,
    include_directories: test_includes, dependencies: [walrus_dep, cmocka, threads]), suite: 'unit', timeout: 120)
endforeach
