shard_data_environment = python_environment + {
  'PYTHONPATH': ':'.join([meson.project_source_root() / 'tests/cluster/faults',
                          meson.project_source_root() / 'tests/service/gateway',
                          meson.project_source_root() / 'tests/service/kafka_groups']),
  'WALRUS_TEST_BUILD': meson.project_build_root()}
# libfaketime does not work with the sanitizers, so the test that needs it is in the suite 'long'.
foreach each : [
  ['compress.py', 'and compression', ['Compress'], 'cluster'],
  ['letters.py', 'dead letters', ['ThreeCopies'], 'cluster'],
  ['letters.py', 'dead letters with one copy', ['OneCopy'], 'long'],
  ['letters.py', 'dead letters after days', ['LongOutage'], 'long'],
  ['retention.py', 'retention over shards', ['Groups'], 'cluster'],
  ['retention.py', 'retention in an outage', ['Outage'], 'long'],
  ['jobs.py', 'jobs in a move', ['Moves'], 'cluster'],
  ['jobs.py', 'workers in an outage', ['Outage'], 'long'],
  ['scheduled.py', 'with ordered and later jobs', ['Faults'], 'long'],
  ['scheduled.py', 'with ordered and later jobs after 0.2.2', ['Released'], 'long'],
  ['backups.py', 'backups', ['Backups'], 'long'],
  ['backups.py', 'backups with faults', ['Faults'], 'long'],
  ['restores.py', 'names of a restored shard', ['Names'], 'long'],
  ['restores.py', 'restores after losses', ['LostNodes', 'Removal'], 'long'],
  ['restores.py', 'refused parts and abandoning', ['Parts', 'Abandoning'], 'long'],
  ['setbacks.py', 'that are set back', ['Restore', 'Recovery'], 'long'],
]
  test('shards ' + each[1], python, args: files(each[0]) + each[2], env: shard_data_environment,
    depends: node_programs, suite: each[3], timeout: 300)
endforeach
