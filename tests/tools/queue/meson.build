tool_tests += {
  'acknowledge': [files('acknowledge.sh'), 'tools'],
  'consume': [files('consume.sh'), 'tools'],
  'groups': [files('groups.sh'), 'tools'],
  'job input': [files('job_input.sh'), 'tools'],
  'workers': [files('workers.sh'), 'tools'],
}

test('tools completion quoting', python, args: files('completion_quoting.py'), env: tool_environment,
  depends: walrus_tool, suite: 'long', timeout: 120)

if get_option('mount')
  foreach name : ['daemon_loss', 'dead_letter_readers'] + (have_cluster ? ['outage'] : [])
    test('tools ' + name.replace('_', ' '), bash, args: files(name + '.sh'), depends: [walrus_tool, walrusfs],
      env: {'WALRUS': walrus_tool.full_path(), 'WALRUSFS': walrusfs.full_path()}, suite: 'tools', timeout: 120)
  endforeach
endif
