tool_tests += {
  'cli': [files('cli.sh'), 'tools'],
  'locked': [files('locked.sh'), 'tools'],
  'typed input': [files('typed_input.sh'), 'tools'],
  'terminal': [files('terminal.sh'), 'long'],
}

test('tools pipe input', executable('test_pipe_input', 'test_pipe_input.c', '../../../tools/cli/pipe_input.c',
  dependencies: [service_dep, cmocka]),
  suite: 'tools')

foreach self : [[], ['--self']]
  test(' '.join(['tools random arguments'] + self), python, args: [files('random_arguments.py')] + self, env: tool_environment,
    depends: walrus_tool, suite: 'tools', timeout: 180)
endforeach
