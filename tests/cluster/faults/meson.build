python_environment = {'WALRUS': walrus_tool.full_path(), 'PYTHONDONTWRITEBYTECODE': '1',
  'WALRUS_TEST_KAFKA': have_kafka ? '1' : '0'} + node_variables
node_programs = [walrusfs, walrus_tool, walrus_cli] + node_libraries

test('cluster history checker', python, args: files('test_history.py'), env: python_environment, suite: 'plain')
test('cluster Kafka history checker', python, args: files('test_kafka_history.py'), env: python_environment,
  suite: 'plain')
foreach name, suite : {'Reference': 'programs', 'Members': ['programs', 'threads', 'long'], 'Refusals': ['programs', 'long']}
  test('cluster scenarios ' + name.to_lower(), python, args: [files('scenarios.py'), name], env: python_environment,
    depends: node_programs, suite: suite, timeout: 200)
endforeach
test('cluster slow nodes', python, args: files('slow_nodes.py'), env: python_environment, depends: node_programs,
  suite: ['plain', 'long'], timeout: 400)
test('cluster starvation', python, args: [files('starvation.py'), '--nodes=6', '--cluster-size=3', '--cpus=1', '--seconds=10'],
  env: python_environment, depends: node_programs, suite: ['plain', 'long'], timeout: 400)
# libfaketime does not work with the sanitizers, so the tests that need it are in the suite 'plain'.
foreach each : [
  ['healing.py', 'damage', ['Damage'], ['programs', 'threads']],
  ['healing.py', 'votes', ['Votes'], 'programs'],
  ['healing.py', 'catch-up', ['CatchUp'], 'programs'],
  ['healing.py', 'differences', ['Differences'], 'programs'],
  ['healing.py', 'differences with shards', ['ShardDifferences'], 'plain'],
  ['members.py', 'overlapping changes', [], 'programs'],
  ['copies.py', 'copies', ['Moves', 'Shards'], 'programs'],
  ['copies.py', 'chores', ['Chores', 'Ballast', 'Defragmentation'], 'programs'],
  ['setting_up.py', 'set-up', ['OneCluster', 'Mistakes'], 'programs'],
  ['setting_up.py', 'founding', ['Founding'], 'programs'],
  ['surroundings.py', 'looking', ['Looking'], 'programs'],
  ['surroundings.py', 'space', ['Space'], 'programs'],
  ['totals.py', 'totals', [], 'plain'],
  ['joined_lines.py', 'joined lines', [], 'plain'],
  ['full_node.py', 'full node', [], 'plain'],
  ['surroundings.py', 'outages', ['Outages'], 'plain'],
  ['surroundings.py', 'clocks', ['Clocks'], 'plain'],
  ['surroundings.py', 'all clocks', ['AllClocks'], 'plain'],
]
  test('cluster ' + each[1], python, args: files(each[0]) + each[2], env: python_environment, depends: node_programs,
    suite: [each[3], 'long'], timeout: 200)
endforeach
test('busy queue', python, args: [files('busy_queue.py'), 'OneMachine'], env: python_environment, depends: node_programs,
  suite: 'programs', timeout: 200)
foreach name, case : {'': 'ThreeNodes', ' with shards': 'Shards'}
  test('cluster busy queue' + name, python, args: [files('busy_queue.py'), case], env: python_environment,
    depends: node_programs, suite: ['plain', 'long'], timeout: 600)
endforeach
foreach name, case : {'on data': 'Data', 'for old copies': 'OldCopies', 'on leaders': 'Leaders'}
  test('cluster majorities ' + name, python, args: [files('majorities.py'), case], env: python_environment,
    depends: node_programs, suite: ['programs', 'long'], timeout: 300)
endforeach
foreach each : [
  ['options', 'Options', ['programs', 'long']],
  ['settings after a kill', 'Kills', ['plain', 'long']],
  ['revocations', 'Revocations', 'programs'],
]
  test('cluster ' + each[0], python, args: [files('facts.py'), each[1]], env: python_environment, depends: node_programs,
    suite: each[2], timeout: 600)
endforeach
foreach each : [
  ['recovery', 'Plain', 'programs'],
  ['recovery with shards', 'Sharded', 'programs'],
  ['recovery by two operators', 'TwoOperators', ['programs', 'threads']],
  ['recovery from lagging copies', 'Lagging', 'plain'],
  ['recovery with the flag', 'Flag', 'plain'],
  ['recovery interrupted', 'Interrupted', 'plain'],
]
  test('cluster ' + each[0], python, args: [files('recovery.py'), each[1]], suite: [each[2], 'long'], timeout: 600,
    env: python_environment + {'WALRUS_TEST_PAUSE': pause_at_identity.full_path()},
    depends: node_programs + [pause_at_identity])
endforeach
# These build the last release from the git history. An upgrade keeps both processors busy, and no call may time out
# meanwhile, so it runs alone.
foreach each : [
  ['upgrade.py', 'upgrade from 0.4.0', ['Upgrade.test_without_shards'], 'plain'],
  ['upgrade.py', 'upgrade from 0.4.0 with shards', ['Upgrade.test_with_shards'], 'plain'],
  ['levels.py', 'levels', [], 'plain'],
]
  test('cluster ' + each[1], python, args: files(each[0]) + each[2], depends: node_programs, suite: [each[3], 'long'], timeout: 600,
    env: python_environment, is_parallel: each[0] != 'upgrade.py')
endforeach
if have_kafka
  test('cluster stored with Kafka', python, args: files('stored_kafka.py'), env: python_environment,
    depends: node_programs, suite: ['plain', 'long'], timeout: 600)
endif
test('cluster stored', python, args: files('stored.py'), env: python_environment, depends: node_programs, suite: ['programs', 'long'],
  timeout: 600)
test('cluster faults', python, args: [files('campaign.py'), '--faults=12'],
  depends: node_programs, suite: ['plain', 'long'], timeout: 400,
  env: python_environment)

# Clusters with shards.
test('cluster shards faults', python, args: [files('shard_campaign.py'), '--loopback', '--nodes=4', '--shards=3', '--faults=4'],
  env: python_environment, depends: node_programs, suite: ['plain', 'long', 'shards'], timeout: 400)
foreach each : [
  ['shard_moves.py', 'conversion', 'Conversion', 'programs'],
  ['shard_moves.py', 'new node', 'NewNode', 'programs'],
  ['shard_moves.py', 'leaving voter', 'LeavingVoter', 'programs'],
  ['shard_moves.py', 'placement', 'Placement', 'plain'],
  ['shard_moves.py', 'crashes in the conversion', 'CrashInConversion', 'plain'],
  ['shard_moves.py', 'crashes in a move', 'CrashInMove', 'plain'],
  ['shard_outages.py', 'names', 'Names', 'plain'],
  ['shard_outages.py', 'reconcilers', 'EagerReconcilers', 'programs'],
  ['shard_outages.py', 'outage', 'ShardDown', 'plain'],
  ['shard_outages.py', 'repairs', 'Repairs', 'plain'],
  ['shard_outages.py', 'recovery', 'Recovery', 'plain'],
  ['shard_outages.py', 'mistakes', 'Mistakes', 'plain'],
  ['shard_outages.py', 'clocks', 'Clocks', 'plain'],
  ['shard_outages.py', 'space', 'Space', 'plain'],
]
  test('cluster shards ' + each[1], python, args: [files(each[0]), each[2]], depends: node_programs, suite: [each[3], 'long', 'shards'],
    env: python_environment, timeout: 600)
endforeach
