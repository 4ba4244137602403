# One direct test for each check that protects a user or an entry. Random tests reach these checks only with some seeds.
foreach name : ['identity', 'modes', 'open_topics', 'redrive']
  test('guards ' + name.replace('_', ' '), python, args: ['-B', files(name + '.py')], env: fs_environment,
    depends: [walrusfs, walrus_tool], suite: 'programs', timeout: 120)
endforeach
