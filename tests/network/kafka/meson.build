# Debian installs its Kafka clients for its own Python.
debian_python = find_program('/usr/bin/python3', 'python3')
kafka_environment = {'WALRUS': walrus_tool.full_path()} + node_variables
kafka_tests = {
  'data': [files('test_protocol.py'), 'Data'],
  'administration and options': [files('test_protocol.py'), 'Administration', 'Options'],
  'calls that are not offered': [files('test_unoffered.py')],
  'bad input': [files('test_protocol.py'), 'BadInput'],
  'configs': [files('test_configs.py'), 'Single'],
  'configs on shards': [files('test_configs.py'), 'Shards'],
  'growth': [files('test_growth.py'), 'Growth'],
  'rename': [files('test_rename.py'), 'Rename'],
  'clients': [files('test_clients.py'), 'Clients'],
  'and rsyslog': [files('test_clients.py'), 'Rsyslog'],
  'logins': [files('test_clients.py'), 'Logins'],
  'on a cluster': [files('test_clients.py'), 'Cluster'],
  'at a new leader': [files('test_new_leader.py')],
  'on shards': [files('test_clients.py'), 'Shards'],
}
foreach name, arguments : kafka_tests
  test('kafka ' + name, debian_python, args: ['-B', arguments], env: kafka_environment,
    depends: [walrusfs, walrus_tool] + node_libraries, suite: name == 'clients' ? 'programs' : ['programs', 'long'], timeout: 300)
endforeach
# A sanitizer's own memory would hide the server's.
test('kafka memory', debian_python, args: ['-B', files('test_protocol.py'), 'Memory'], env: kafka_environment,
  depends: [walrusfs, walrus_tool], suite: ['plain', 'long'], timeout: 300)

test('kafka leaders', executable('test_spread', 'test_spread.c', include_directories: test_includes,
  dependencies: [service_dep, cmocka]), suite: 'unit')
test('kafka search by time', executable('test_time_index', 'test_time_index.c', include_directories: test_includes,
  link_args: ['-Wl,--wrap=service_topic_info,--wrap=service_seek_sequence', '-Wl,--wrap=service_read_entries,--wrap=kafka_entry_time'],
  dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
test('kafka partial failures', executable('test_partial_failures', 'test_partial_failures.c',
  include_directories: test_includes, link_with: support,
  link_args: ['-Wl,--wrap=service_submit,--wrap=service_query,--wrap=service_is_sharded',
    '-Wl,--wrap=router_enter,--wrap=router_leave,--wrap=directory_find'],
  dependencies: [service_dep, cmocka]), suite: 'unit')
