foreach name : ['conformance', 'shards']
  test('router ' + name, executable('test_' + name, 'test_' + name + '.c', 'fake_cluster.c', link_with: conformance,
    include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
endforeach

if have_cluster and get_option('mount') and get_option('tools')
  test('router mounts', python, args: files('test_mounts.py'), env: {
      'WALRUS': walrus_tool.full_path(),
      'PYTHONDONTWRITEBYTECODE': '1',
      'PYTHONPATH': meson.project_source_root() / 'tests/cluster/faults',
    } + node_variables, depends: [walrusfs, walrus_tool] + node_libraries, suite: 'cluster', timeout: 300)
endif
