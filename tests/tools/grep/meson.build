if get_option('mount')
  foreach name : ['agreement', 'features', 'records']
    test('tools grep ' + name, python, args: files(name + '.py'), env: manual_environment, depends: mounting_programs,
      suite: 'programs', timeout: 300)
  endforeach
  # libfaketime does not work with the sanitizers.
  test('tools grep wrong clock', bash, args: files('wrong_clock.sh'), env: manual_environment, depends: mounting_programs,
    suite: 'plain', timeout: 120)
endif
