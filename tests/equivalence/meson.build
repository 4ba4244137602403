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
# The seed and the suite of one episode. These seeds give several kinds of events.
foreach setup, episode : {'server': ['5', 'long'], 'cluster': ['5', 'long'], 'shards': ['2', 'campaign'],
    'remote-shards': ['8', 'campaign']}
  test('equivalence ' + setup, python, args: [equivalence_run, setup, '--seed=' + episode[0], '--steps=400'],
    env: python_environment, depends: node_programs, suite: episode[1], timeout: 600)
endforeach
