cluster_bug_environment = {
  'PYTHONDONTWRITEBYTECODE': '1',
  'PYTHONPATH': ':'.join([meson.project_source_root() / 'tests/cluster/faults',
    meson.project_source_root() / 'tests/service/gateway', meson.project_source_root() / 'tests/equivalence']),
}

# The name, the script, its case, the finding, and further suites. A test that races a timer is `extra`.
foreach each : [
  ['a restarted node applies its old retention to the cluster', 'facts.py', 'Settings.test_restart_with_an_old_option',
    'a restart has changed the cluster.s retention to age:1h', []],
  ['a killed founder leaves the cluster uncompressed', 'facts.py', 'Settings.test_killed_founder',
    'a founder that was killed at rename [0-9]+ does not compress', []],
  ['a revoked credential works after a restore', 'facts.py', 'Revocations.test_restore',
    'a revoked credential reads after a restore', []],
  ['a revoked credential works in a new cluster', 'facts.py', 'Revocations.test_new_cluster',
    'a revoked credential reads after the server has founded', []],
  ['a killed backup of shards spoils the previous one', 'facts.py', 'Backups.test_killed_backup_of_shards',
    'a killed backup has spoiled the previous one', []],
  ['a client of 0.2.3 backs up a new server only once', 'facts.py', 'Backups.test_old_client',
    'a client of 0.2.3 cannot update its own backup', 'slow'],
  ['a new node helps a wrong one to overwrite the right one', 'majorities.py',
    'Majorities.test_new_node_copies_a_wrong_one', 'a wrong node and its copy have overwritten the right node', 'extra'],
  ['an early copy of the first node loses acknowledged writes', 'majorities.py',
    'Majorities.test_early_copy_of_the_first_node', 'the cluster lacks an acknowledged entry', 'extra'],
  ['a recovery gives up a node although a majority runs', 'majorities.py',
    'Majorities.test_recovery_during_a_slow_election', 'a recovery gives up \\[1\\] although a majority runs', 'extra'],
  ['a boot drops entries on the word of a leader without a majority', 'majorities.py',
    'Majorities.test_boot_beside_a_leader_without_a_majority', 'a boot has dropped acknowledged entries', 'extra'],
  ['a drain advises adding a node that has just joined', 'slow_nodes.py', 'SlowNodes.test_drain_beside_a_new_node',
    'a drain overlooks a new node', 'extra'],
  ['a follower skips entries after its server is restored', 'open_files.py',
    'Restores.test_follower_after_a_restore_of_the_server', 'a follower skips entries in silence: b.new 2', []],
  ['clients hear late of a new node', 'clients.py', 'Clients.test_address_of_a_new_node',
    'a client does not hear of a node that serves', 'extra'],
  ['cursor rm misses a Kafka group of another shard', 'clients.py', 'Clients.test_kafka_group_on_another_shard',
    'the refusal does not say that the cursor is missing: .*no group', []],
]
  known_bugs += {each[0]: {'command': [python.full_path(), files(each[1]), each[2]], 'shows': 'Finding: ' + each[3], 'suite': each[4],
    'env': cluster_bug_environment, 'depends': [walrusfs, walrus_tool], 'timeout': 'slow' in [each[4]] ? 600 : 200}}
endforeach

known_bugs += {'a deposed leader stops a node that has moved': {
  'command': executable('test_deposed_leader', 'test_deposed_leader.c', dependencies: [service_dep, cmocka]),
  'shows': 'a deposed leader has stopped the node: the cluster now expects node 1 at old-address',
}}
