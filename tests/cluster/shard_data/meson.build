shard_data_environment = python_environment + {'PYTHONPATH': meson.current_source_dir() / '..' / 'faults'}
foreach each : [
  ['letters.py', 'dead letters', ['ThreeCopies'], 'cluster'],
  ['letters.py', 'dead letters with one copy', ['OneCopy'], 'long'],
  ['letters.py', 'dead letters after days', ['LongOutage'], 'long'],
]
  test('shards ' + each[1], python, args: files(each[0]) + each[2], env: shard_data_environment,
    depends: node_programs, suite: each[3], timeout: 300)
endforeach
