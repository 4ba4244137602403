foreach name : ['conformance', 'shards']
  test('router ' + name, executable('test_' + name, 'test_' + name + '.c', 'fake_cluster.c', link_with: conformance,
    include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
endforeach
