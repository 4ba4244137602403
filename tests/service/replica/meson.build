foreach name : ['outbox', 'segments', 'waiting']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach

if have_cluster
  test('cluster machine', executable('test_machine', 'test_machine.c', '../core/replica.c', include_directories: test_includes,
    link_args: '-Wl,--wrap=clock_gettime', dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
  test('cluster conformance', executable('test_cluster_conformance', 'test_cluster_conformance.c', link_with: conformance,
    include_directories: test_includes, dependencies: [service_dep, cmocka]), env: node_variables,
    depends: node_libraries, suite: ['unit', 'threads'], timeout: 300)
endif
