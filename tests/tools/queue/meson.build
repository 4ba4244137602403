tool_tests += {
  'acknowledge': [files('acknowledge.sh'), 'tools'],
  'consume': [files('consume.sh'), 'tools'],
  'groups': [files('groups.sh'), 'tools'],
  'workers': [files('workers.sh'), 'tools'],
}

test('tools completion quoting', python, args: files('completion_quoting.py'), env: tool_environment,
  depends: walrus_tool, suite: 'long', timeout: 120)
