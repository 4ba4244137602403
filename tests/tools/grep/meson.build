if get_option('mount')
  foreach name : ['agreement', 'features']
    test('tools grep ' + name, python, args: files(name + '.py'), env: manual_environment, depends: mounting_programs,
      suite: 'programs', timeout: 300)
  endforeach
endif
