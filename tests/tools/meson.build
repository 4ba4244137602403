# The command line, as its users run it. WALRUS_TEST_DATA: a directory with real logs (*.log), else lines are made up.
tool_environment = environment()
tool_environment.set('WALRUS', walrus_tool.full_path())

foreach name : ['cli', 'locked', 'check', 'consume', 'acknowledge', 'tail', 'groups', 'repair', 'watch', 'workers']
  test('tools ' + name, find_program('bash'), args: [files(name + '.sh')], env: tool_environment, depends: walrus_tool,
    suite: 'tools', timeout: 120)
endforeach
# Long where it is sanitized: it runs in the release build (tests/run).
foreach name : ['completion', 'terminal', 'bench']
  test('tools ' + name, find_program('bash'), args: [files(name + '.sh')], env: tool_environment, depends: walrus_tool,
    suite: 'long', timeout: 120)
endforeach

test('tools pipe input', executable('test_pipe_input', 'test_pipe_input.c', '../../tools/pipe_input.c', dependencies: [walrus_dep, cmocka]),
  suite: 'tools')

test('tools json pages', python, args: [files('json_pages.py'), walrus_tool, files('../../docs/json.md'), '--self'], env: tool_environment,
  suite: 'long', timeout: 120)

foreach self : [[], ['--self']]
  test(' '.join(['tools random arguments'] + self), python, args: [files('random_arguments.py')] + self, env: tool_environment,
    depends: walrus_tool, suite: 'tools', timeout: 180)
endforeach

test('tools import', python, args: [files('import.py')], env: tool_environment, depends: walrus_tool, suite: 'tools', timeout: 120)

test('tools monitoring', python, args: [files('monitoring.py', '../../docs/grafana/walrus.json', '../../docs/monitoring.md')], env: tool_environment,
  depends: walrus_tool, suite: 'tools', timeout: 120)

manual_environment = environment()
manual_environment.set('WALRUS', walrus_tool.full_path())
manual_depends = [walrus_tool, manual_pages]
if get_option('mount')
  manual_environment.set('WALRUSFS', walrusfs.full_path())
  manual_depends += walrusfs
endif
test('tools manual', python, args: [files('manual.py'), meson.project_source_root() / 'docs' / 'man', manual_pages],
  env: manual_environment, depends: manual_depends, suite: 'long', timeout: 120)

fake_rocksdb = shared_module('fake-rocksdb', 'fake-peers/rocksdb.c', name_prefix: '', dependencies: threads)
peers_environment = environment()
peers_environment.set('WALRUS', walrus_tool.full_path())
peers_environment.set('FAKE_ROCKSDB', fake_rocksdb.full_path())
test('tools peers', find_program('bash'), args: [files('peers.sh')], env: peers_environment, depends: [walrus_tool, fake_rocksdb],
  suite: 'long', timeout: 120)
test('tools peers, real', find_program('bash'), args: [files('peers.sh'), '--real'], env: peers_environment, depends: walrus_tool,
  suite: 'long', timeout: 120)
