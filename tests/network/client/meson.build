client_environment = {
  'WALRUS': walrus_tool.full_path(),
  'PYTHONDONTWRITEBYTECODE': '1',
  'PYTHONPATH': meson.project_source_root() / 'tests/cluster/faults',
} + node_variables
foreach name, suite : {'Single': ['programs', 'threads'], 'Replaced': ['programs', 'threads', 'long'], 'Following': ['plain', 'long'], 'Refounded': ['programs', 'long'], 'Failover': ['programs', 'long'], 'RecoveredShards': ['plain', 'long'], 'Sharded': ['plain', 'long']}
  test('remote ' + name.to_lower(), python, args: [files('test_remote.py'), name], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: suite, timeout: 400)
endforeach

foreach name, suite : {'Server': ['programs', 'threads'], 'Daemons': ['programs', 'long'], 'Clusters': ['programs', 'long'],
                       'Clocks': ['plain', 'long']}
  test('remote history ' + name.to_lower(), python, args: [files('test_history.py'), name], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: suite, timeout: 400)
endforeach

foreach name, classes : {'round trips': ['Counts', 'BusyTopic', 'Spread'], 'reading ahead': ['Listings', 'Modes', 'Reads', 'Jobs']}
  test('remote ' + name, python, args: [files('test_slow_link.py'), classes], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: ['programs', 'threads', 'long'], timeout: 200)
endforeach

foreach name, suite : {'Packs': ['programs', 'threads'], 'Changes': ['programs', 'threads', 'long'], 'Shards': ['plain', 'long'],
                       'Released': ['plain', 'long']}
  test('remote packs' + (name == 'Packs' ? '' : ' ' + name.to_lower()), python, args: [files('test_packs.py'), name],
    env: client_environment, depends: [walrusfs, walrus_tool] + node_libraries, suite: suite, timeout: 300)
endforeach

foreach name, suite : {'Dead': ['programs', 'threads'], 'Behind': ['programs', 'threads'], 'Refused': ['programs', 'threads'], 'Stopped': 'plain', 'Unreachable': 'plain',
                       'Results': ['programs', 'threads'], 'Distant': 'plain', 'Shards': 'plain'}
  test('remote outage ' + name.to_lower(), python, args: [files('test_outage.py'), name], env: client_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: [suite, 'long', 'outage'], timeout: 300)
endforeach

test('remote late close', python, args: [files('test_late_close.py'), 'LateClose'], env: client_environment,
  depends: [walrusfs, walrus_tool] + node_libraries, suite: ['programs', 'threads', 'long', 'outage'], timeout: 200)

test('remote conformance', executable('test_conformance', 'test_conformance.c', link_with: conformance,
  include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)

test('remote frames', executable('test_client_frames', 'test_frames.c', include_directories: test_includes,
  dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'])

test('full disk', python, args: files('test_full_disk.py'), env: client_environment,
  depends: [walrusfs, walrus_tool] + node_libraries, suite: ['programs', 'threads', 'long'], timeout: 200)

test('remote released', python, args: [files('test_remote.py'), 'Released'], suite: ['plain', 'long'], timeout: 600,
  env: client_environment,
  depends: [walrusfs, walrus_tool] + node_libraries)
