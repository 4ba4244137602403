python_environment = {'WALRUS': walrus_tool.full_path(), 'PYTHONDONTWRITEBYTECODE': '1'}
node_programs = [walrusfs, walrus_tool, walrus_cli]

test('cluster history checker', python, args: files('test_history.py'), env: python_environment, suite: 'structure')
# Real nodes run under ASan only. TSan stops them with false races on descriptors; see ../tsan.supp.
foreach name : ['Reference', 'Members', 'Refusals']
  test('cluster scenarios ' + name.to_lower(), python, args: [files('scenarios.py'), name], env: python_environment,
    depends: node_programs, suite: 'cluster', timeout: 200)
endforeach
test('cluster faults', python, args: files('campaign.py'), env: python_environment, depends: node_programs, suite: 'long',
  timeout: 200)
