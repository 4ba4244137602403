test('tools import', python, args: [files('import.py')], env: tool_environment, depends: walrus_tool, suite: 'tools', timeout: 120)
