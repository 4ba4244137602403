gateway_environment = {'WALRUS': walrus_tool.full_path(), 'WALRUS_CLI': walrus_cli.full_path()} + node_variables
foreach name, arguments : {
  'addresses': [files('test_addresses.py')],
  'admission': [files('test_admission.py')],
  'guards': [files('test_guards.py')],
  'confinement': [files('test_confinement.py'), 'Operations'],
  'confinement on a hub': [files('test_confinement.py'), 'Hub'],
  'confinement in an upgrade': [files('test_confinement.py'), 'LastRelease'],
  'own groups': [files('test_own_groups.py')],
  'directory settings': [files('test_directory_settings.py')],
  'permissions': [files('test_permissions.py')],
  'once on one server': [files('test_once.py'), 'Single'],
  'once on a cluster': [files('test_once.py'), 'Cluster'],
}
  test('gateway ' + name, python, args: ['-B', arguments], env: gateway_environment,
    depends: [walrusfs, walrus_tool, walrus_cli] + node_libraries, suite: name in ['addresses', 'confinement', 'directory settings', 'guards', 'own groups', 'permissions'] ? 'programs' : ['programs', 'long'], timeout: 300)
endforeach

# The linker makes the session file's writes fail. That does not work across link-time optimization.
if not get_option('b_lto')
  session_file_wraps = []
  foreach name : ['clock_gettime', 'fdatasync', 'fsync', 'pwrite64', 'renameat']
    session_file_wraps += '-Wl,--wrap=' + name
  endforeach
  test('gateway single server', executable('test_single_server', 'test_single_server.c', 'single_server.c',
    'single_access.c', 'single_disk.c', 'single_intents.c', 'single_replies.c', link_args: session_file_wraps,
    dependencies: [service_dep, cmocka]),
    suite: 'unit', timeout: 300)
endif

test('gateway sessions', executable('test_sessions', 'test_sessions.c', dependencies: [service_dep, cmocka]), suite: 'unit')
