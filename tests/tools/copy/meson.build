if get_option('mount')
  foreach name, suite : {'once': 'programs', 'names': 'programs', 'files': 'programs', 'files_unseen': ['programs', 'extra']} \
      + (with_network ? {'follow': 'programs', 'waiting': ['programs', 'extra'], 'states': ['programs', 'extra']} : {}) \
      + (have_cluster ? {'cluster': ['programs', 'extra']} : {})
    test('tools copy ' + name.replace('_', ' '), bash, args: files(name + '.sh'), env: manual_environment, depends: mounting_programs,
      suite: suite, timeout: 300)
  endforeach
  if with_network
    test('tools copy files model', python, args: files('files_model.py'), env: manual_environment,
      depends: mounting_programs, suite: ['programs', 'extra'], timeout: 300)
    # libfaketime and strace do not work with the sanitizers.
    test('tools copy observed', bash, args: files('observed.sh'), env: manual_environment, depends: mounting_programs,
      suite: 'plain', timeout: 120)
  endif
endif
