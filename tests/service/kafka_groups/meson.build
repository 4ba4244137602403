# The protocol links without the service, because it does no I/O.
test('kafka group protocol', executable('test_group', 'test_group.c', '../../../service/kafka/groups/group.c',
  '../../../service/kafka/groups/member.c', '../../../service/kafka/groups/member_ids.c',
  include_directories: [test_includes, project_root], dependencies: [walrus_dep, cmocka]), suite: 'unit', timeout: 120)

with_clusters = have_cluster ? {'cluster': 'cluster', 'rights': 'tools'} : {}
if get_option('mount') and get_option('tools')
  foreach name, suite : {'calls': 'tools', 'clients': 'tools', 'many': 'campaign'} + with_clusters
    test('kafka groups ' + name, python, args: ['-B', files('test_' + name + '.py')], suite: suite, timeout: 300,
      env: {'WALRUS': walrus_tool.full_path()} + node_variables, depends: [walrusfs, walrus_tool] + node_libraries)
  endforeach
endif
