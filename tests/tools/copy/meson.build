test_file_plan = executable('test_file_plan', 'test_file_plan.c', 'file_world.c', dependencies: [tool_dep, cmocka])
test('tools copy file plan', test_file_plan, suite: 'unit', timeout: 120)
test('tools copy file plan, long', test_file_plan, args: '1500', suite: ['unit', 'long'], timeout: 600)
test_file_history = executable('test_file_history', 'test_file_history.c', 'file_world.c', dependencies: [tool_dep, cmocka])
test('tools copy file history', test_file_history, suite: 'unit', timeout: 120)
test('tools copy file history, long', test_file_history, args: '20000', suite: ['unit', 'long'], timeout: 600)
test('tools copy file store', executable('test_file_store', 'test_file_store.c', dependencies: [tool_dep, cmocka]), suite: 'unit')
test('tools copy files upgrade', python, args: files('files_upgrade.py'), env: tool_environment, depends: walrus_tool,
  suite: 'programs', timeout: 300)
if with_network
  test('tools copy files upgrade, live', python, args: [files('files_upgrade.py'), '--live'], env: tool_environment,
    depends: walrus_tool, suite: ['programs', 'long'], timeout: 1200)
  test('tools copy files times', python, args: files('files_times.py'), env: tool_environment, depends: walrus_tool,
    suite: 'programs', timeout: 300)
  foreach mode : have_cluster ? ['long', 'mixed'] : []
    test('tools copy files times, ' + mode, python, args: [files('files_times.py'), '--' + mode], env: tool_environment,
      depends: walrus_tool, suite: ['programs', 'long'], timeout: 1200)
  endforeach
endif

if get_option('mount')
  foreach name, suite : {'once': 'programs', 'names': 'programs', 'files': 'programs', 'files_ledger': 'programs'} \
      + {'files_banner': 'programs', 'files_alike': 'programs'} \
      + {'files_unseen': ['programs', 'long']} \
      + (with_network ? {'follow': 'programs', 'waiting': ['programs', 'long'], 'states': ['programs', 'long']} : {}) \
      + (have_cluster ? {'cluster': ['programs', 'long']} : {})
    test('tools copy ' + name.replace('_', ' '), bash, args: files(name + '.sh'), env: manual_environment, depends: mounting_programs,
      suite: suite, timeout: 300)
  endforeach
  if with_network
    test('tools copy files model', python, args: files('files_model.py'), env: manual_environment,
      depends: mounting_programs, suite: ['programs', 'long'], timeout: 300)
    test('tools copy files pages', python, args: files('files_pages.py'), env: manual_environment,
      depends: mounting_programs, suite: ['programs', 'long'], timeout: 900)
    # libfaketime and strace do not work with the sanitizers.
    test('tools copy observed', bash, args: files('observed.sh'), env: manual_environment, depends: mounting_programs,
      suite: 'plain', timeout: 120)
  endif
endif
