python_environment = {'WALRUS': walrus_tool.full_path(), 'PYTHONDONTWRITEBYTECODE': '1'} + node_variables
node_programs = [walrusfs, walrus_tool, walrus_cli] + node_libraries

test('cluster history checker', python, args: files('test_history.py'), env: python_environment, suite: 'structure')
foreach name, suite : {'Reference': 'cluster', 'Members': 'fs', 'Refusals': 'cluster'}
  test('cluster scenarios ' + name.to_lower(), python, args: [files('scenarios.py'), name], env: python_environment,
    depends: node_programs, suite: suite, timeout: 200)
endforeach
test('cluster stored', python, args: files('stored.py'), env: python_environment, depends: node_programs, suite: 'cluster',
  timeout: 200)
test('cluster faults', python, args: files('campaign.py'), env: python_environment, depends: node_programs, suite: 'long',
  timeout: 200)
