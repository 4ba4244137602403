equivalence_run = files('run.py')

# A daemon that names its operations, so that coverage.py can check which step causes which.
noting_walrusfs = executable('noting-walrusfs', 'note_operations.c', dependencies: [fs_dependencies, raft_crc],
  objects: [walrusfs.extract_objects('main.c'), fs_parts.extract_all_objects(recursive: false)],
  link_args: ['-Wl,--wrap=mutation_apply', '-Wl,--wrap=operation_of'])

test('equivalence tables', python, args: files('coverage.py'), env: python_environment, suite: 'structure')
test('equivalence coverage', python, args: [files('coverage.py'), noting_walrusfs], env: python_environment,
  depends: node_programs, suite: 'long', timeout: 600)
test('equivalence past differences', python,
  args: [equivalence_run, 'shards', '--shorten=0', '--replay', files('past.steps')],
  env: python_environment, depends: node_programs, suite: 'long', timeout: 600)
foreach setup : ['server', 'cluster', 'shards', 'remote-shards']
  test('equivalence ' + setup, python, args: [equivalence_run, setup, '--seed=1', '--steps=800'],
    env: python_environment, depends: node_programs, suite: 'campaign', timeout: 600)
endforeach
