if get_option('mount')
  foreach name, suite : {'once': 'programs', 'names': 'programs'} + (with_network ? {'follow': 'programs', 'waiting': ['programs', 'extra']} : {}) \
      + (have_cluster ? {'cluster': ['programs', 'extra']} : {})
    test('tools copy ' + name, bash, args: files(name + '.sh'), env: manual_environment, depends: mounting_programs,
      suite: suite, timeout: 300)
  endforeach
endif
