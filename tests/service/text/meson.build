foreach name : ['batch_parser', 'budget', 'json', 'offset_text', 'words']
  test('service ' + name, executable('test_' + name, 'test_' + name + '.c', include_directories: test_includes,
    dependencies: [service_dep, cmocka]), suite: 'unit', timeout: 120)
endforeach
