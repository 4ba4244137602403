python_environment = {'WALRUS': walrus_tool.full_path(), 'PYTHONDONTWRITEBYTECODE': '1',
  'WALRUS_TEST_KAFKA': have_kafka ? '1' : '0'} + node_variables
node_programs = [walrusfs, walrus_tool, walrus_cli] + node_libraries

test('cluster history checker', python, args: files('test_history.py'), env: python_environment, suite: 'structure')
test('cluster Kafka history checker', python, args: files('test_kafka_history.py'), env: python_environment,
  suite: 'structure')
foreach name, suite : {'Reference': 'cluster', 'Members': 'fs', 'Refusals': 'cluster'}
  test('cluster scenarios ' + name.to_lower(), python, args: [files('scenarios.py'), name], env: python_environment,
    depends: node_programs, suite: suite, timeout: 200)
endforeach
# libfaketime does not work with the sanitizers, so the tests that need it are in the suite 'long'.
foreach each : [
  ['healing.py', 'damage', ['Damage'], 'fs'],
  ['healing.py', 'votes', ['Votes'], 'cluster'],
  ['healing.py', 'catch-up', ['CatchUp'], 'cluster'],
  ['healing.py', 'differences', ['Differences'], 'cluster'],
  ['healing.py', 'differences with shards', ['ShardDifferences'], 'campaign'],
  ['members.py', 'overlapping changes', [], 'cluster'],
  ['copies.py', 'copies', ['Moves', 'Shards'], 'cluster'],
  ['copies.py', 'chores', ['Chores', 'Ballast', 'Defragmentation'], 'cluster'],
  ['setting_up.py', 'set-up', ['OneCluster', 'Mistakes'], 'cluster'],
  ['setting_up.py', 'founding', ['Founding'], 'cluster'],
  ['surroundings.py', 'looking', ['Looking'], 'cluster'],
  ['surroundings.py', 'space', ['Space'], 'cluster'],
  ['surroundings.py', 'outages', ['Outages'], 'long'],
  ['surroundings.py', 'clocks', ['Clocks'], 'long'],
  ['surroundings.py', 'all clocks', ['AllClocks'], 'long'],
]
  test('cluster ' + each[1], python, args: files(each[0]) + each[2], env: python_environment, depends: node_programs,
    suite: each[3], timeout: 200)
endforeach
foreach each : [
  ['recovery', 'Plain', 'cluster'],
  ['recovery with shards', 'Sharded', 'cluster'],
  ['recovery by two operators', 'TwoOperators', 'fs'],
  ['recovery from lagging copies', 'Lagging', 'long'],
  ['recovery with the flag', 'Flag', 'long'],
  ['recovery interrupted', 'Interrupted', 'long'],
]
  test('cluster ' + each[0], python, args: [files('recovery.py'), each[1]], suite: each[2], timeout: 600,
    env: python_environment + {'WALRUS_TEST_PAUSE': pause_at_identity.full_path()},
    depends: node_programs + [pause_at_identity])
endforeach
# These build released versions from the git history. CI builds only 0.2.2.
foreach each : [
  ['upgrade.py', 'upgrade', ['From022.test_without_shards'], 'long'],
  ['upgrade.py', 'upgrade with shards', ['From022.test_with_shards'], 'campaign'],
  ['upgrade.py', 'upgrade from 0.2.3', ['From023'], 'campaign'],
  ['upgrade.py', 'upgrade from 0.2.1', ['From021'], 'campaign'],
  ['levels.py', 'levels with shards', ['Levels.test_a_mixed_cluster_gets_shards_at_its_level'], 'long'],
  ['levels.py', 'levels', [], 'campaign'],
  ['copies.py', 'witness of 0.2.2', ['Released'], 'long'],
]
  test('cluster ' + each[1], python, args: files(each[0]) + each[2], depends: node_programs, suite: each[3], timeout: 600,
    env: python_environment + {'WALRUS_TEST_BUILD': meson.project_build_root()})
endforeach
if have_kafka
  test('cluster stored with Kafka', python, args: files('stored_kafka.py'), env: python_environment,
    depends: node_programs, suite: 'long', timeout: 200)
endif
test('cluster stored', python, args: files('stored.py'), env: python_environment, depends: node_programs, suite: 'cluster',
  timeout: 400)
test('cluster faults', python, args: [files('campaign.py'), '--faults=12'],
  depends: node_programs, suite: 'long', timeout: 400,
  env: python_environment)

# Clusters with shards. The slow ones run before a release: meson test -C build-release --suite campaign.
test('cluster shards faults', python, args: [files('shard_campaign.py'), '--loopback', '--nodes=4', '--shards=3', '--faults=4'],
  env: python_environment, depends: node_programs, suite: ['long', 'shards'], timeout: 400)
foreach each : [
  ['shard_moves.py', 'conversion', 'Conversion', 'cluster'],
  ['shard_moves.py', 'leaving voter', 'LeavingVoter', 'cluster'],
  ['shard_moves.py', 'placement', 'Placement', 'long'],
  ['shard_moves.py', 'crashes in the conversion', 'CrashInConversion', 'campaign'],
  ['shard_moves.py', 'crashes in a move', 'CrashInMove', 'campaign'],
  ['shard_outages.py', 'names', 'Names', 'long'],
  ['shard_outages.py', 'janitors', 'EagerJanitors', 'cluster'],
  ['shard_outages.py', 'outage', 'ShardDown', 'long'],
  ['shard_outages.py', 'repairs', 'Repairs', 'campaign'],
  ['shard_outages.py', 'recovery', 'Recovery', 'long'],
  ['shard_outages.py', 'mistakes', 'Mistakes', 'campaign'],
  ['shard_outages.py', 'clocks', 'Clocks', 'campaign'],
  ['shard_outages.py', 'space', 'Space', 'campaign'],
  ['shard_outages.py', 'upgrade', 'Upgrade', 'campaign'],
]
  test('cluster shards ' + each[1], python, args: [files(each[0]), each[2]], depends: node_programs, suite: [each[3], 'shards'],
    env: python_environment + {'WALRUS_TEST_BUILD': meson.project_build_root()}, timeout: each[3] == 'campaign' ? 1800 : 400)
endforeach
