test('router conformance', executable('test_conformance', 'test_conformance.c', link_with: conformance,
  include_directories: test_includes, dependencies: [service_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
