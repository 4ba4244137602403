cluster_bug_environment = {
  'PYTHONDONTWRITEBYTECODE': '1',
  'PYTHONPATH': ':'.join([meson.project_source_root() / 'tests/cluster/faults',
    meson.project_source_root() / 'tests/service/gateway', meson.project_source_root() / 'tests/equivalence']),
}

# The name, the script, its case, the finding, and further suites. A test that races a timer is `extra`.
foreach each : [
  ['a slow node repeats its writes', 'slow_nodes.py', 'SlowNodes.test_repeated_write',
    'a slow node stores a write in its Raft log again', 'extra'],
  ['a slow follower loses the result of a stored write', 'slow_nodes.py', 'SlowNodes.test_lost_result',
    'a slow follower reports a stored entry as failed', 'extra'],
  ['a remote read of .follow is short', 'slow_nodes.py', 'SlowNodes.test_short_read_of_follow',
    'a read misses an acknowledged entry: b.first..\'$', 'extra'],
  ['an idle worker keeps a cluster writing', 'clients.py', 'Clients.test_idle_worker',
    'an idle worker writes to the Raft log', 'extra'],
]
  known_bugs += {each[0]: {'command': [python.full_path(), files(each[1]), each[2]], 'shows': 'Finding: ' + each[3], 'suite': each[4],
    'env': cluster_bug_environment, 'depends': [walrusfs, walrus_tool], 'timeout': 'slow' in [each[4]] ? 600 : 200}}
endforeach
