shard_data_environment = python_environment + {
  'PYTHONPATH': ':'.join([meson.project_source_root() / 'tests/cluster/faults',
                          meson.project_source_root() / 'tests/network/gateway',
                          meson.project_source_root() / 'tests/network/kafka_groups'])}
# libfaketime does not work with the sanitizers, so the test that needs it is in the suite 'plain'.
foreach each : [
  ['compress.py', 'and compression', ['Compress'], 'programs'],
  ['letters.py', 'dead letters', ['ThreeCopies'], 'programs'],
  ['letters.py', 'dead letters with one copy', ['OneCopy'], 'plain'],
  ['letters.py', 'dead letters after days', ['LongOutage'], 'plain'],
  ['results.py', 'results', ['ThreeCopies'], 'programs'],
  ['results.py', 'results with one copy', ['OneCopy'], 'plain'],
  ['retention.py', 'retention over shards', ['Groups'], 'programs'],
  ['retention.py', 'retention in an outage', ['Outage'], 'plain'],
  ['jobs.py', 'jobs in a move', ['Moves'], 'programs'],
  ['jobs.py', 'workers in an outage', ['Outage'], 'plain'],
  ['watching.py', 'on the status page', ['Watching'], 'programs'],
  ['scheduled.py', 'with ordered and later jobs', ['Faults'], 'plain'],
  ['backups.py', 'backups', ['Backups'], 'plain'],
  ['backups.py', 'backups with faults', ['Faults'], 'plain'],
  ['restores.py', 'names of a restored shard', ['Names'], 'plain'],
  ['restores.py', 'restores after losses', ['LostNodes', 'Removal'], 'plain'],
  ['restores.py', 'refused parts and abandoning', ['Parts', 'Abandoning'], 'plain'],
  ['users.py', 'with users and directories', ['Shards'], 'plain'],
  ['confinement.py', 'with limited credentials', ['Shards'], 'plain'],
  ['undo.py', 'undo of partitions', ['Partitions'], 'plain'],
  ['setbacks.py', 'that are set back', ['Restore', 'Recovery'], 'plain'],
]
  test('shards ' + each[1], python, args: files(each[0]) + each[2], env: shard_data_environment,
    depends: node_programs, suite: [each[3], 'long'], timeout: 300)
endforeach

test('shards backups that are interrupted', python, args: [files('interrupted_backups.py'), 'Interrupted'],
  env: shard_data_environment, depends: node_programs, suite: ['plain', 'long'], timeout: 600)
