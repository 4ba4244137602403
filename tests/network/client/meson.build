client_environment = {
  'WALRUS': walrus_tool.full_path(),
  'PYTHONDONTWRITEBYTECODE': '1',
  'PYTHONPATH': meson.project_source_root() / 'tests/cluster/faults',
} + node_variables
foreach name, suite : {'Single': ['programs', 'threads'], 'Replaced': ['programs', 'threads', 'extra'], 'Following': ['plain', 'extra'], 'Refounded': ['programs', 'extra'], 'Failover': ['programs', 'slow'], 'RecoveredShards': ['plain', 'slow'], 'Sharded': ['plain', 'extra']}
  test('remote ' + name.to_lower(), python, args: [files('test_remote.py'), name], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: suite, timeout: 400)
endforeach

foreach name, suite : {'Server': ['programs', 'threads'], 'Daemons': ['programs', 'extra'], 'Clusters': ['programs', 'extra'],
                       'Clocks': ['plain', 'extra']}
  test('remote history ' + name.to_lower(), python, args: [files('test_history.py'), name], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: suite, timeout: 400)
endforeach

foreach name, classes : {'round trips': ['Counts', 'BusyTopic', 'Spread'], 'reading ahead': ['Listings', 'Modes', 'Reads', 'Jobs']}
  test('remote ' + name, python, args: [files('test_slow_link.py'), classes], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: ['programs', 'threads', 'extra'], timeout: 200)
endforeach

foreach name, suite : {'Dead': ['programs', 'threads'], 'Behind': ['programs', 'threads'], 'Refused': ['programs', 'threads'], 'Stopped': 'plain', 'Unreachable': 'plain',
                       'Results': ['programs', 'threads'], 'Distant': 'plain', 'Shards': 'plain'}
  test('remote outage ' + name.to_lower(), python, args: [files('test_outage.py'), name], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: [suite, 'extra', 'outage'], timeout: 300)
endforeach

test('remote late close', python, args: [files('test_late_close.py'), 'LateClose'], env: client_environment,
  depends: [walrusfs, walrus_tool] + node_libraries, suite: ['programs', 'threads', 'extra', 'outage'], timeout: 200)

test('remote conformance', executable('test_conformance', 'test_conformance.c', link_with: conformance,
  include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)

test('full disk', python, args: files('test_full_disk.py'), env: client_environment,
  depends: [walrusfs, walrus_tool] + node_libraries, suite: ['programs', 'threads', 'extra'], timeout: 200)

test('remote released', python, args: [files('test_remote.py'), 'Released'], suite: ['plain', 'slow'], timeout: 600,
  env: client_environment,
  depends: [walrusfs, walrus_tool] + node_libraries)
