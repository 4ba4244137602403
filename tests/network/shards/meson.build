foreach name : ['placement', 'layout_and_fence']
  test('shards ' + name.replace('_', ' '), executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach
