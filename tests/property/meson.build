# Random operations against a model in memory, on every backend, with closes, kills and power cuts.
model_test = executable('model_test', 'model.c', 'model_consume.c', 'model_groups.c', 'model_read.c', 'model_retain.c',
  'model_session.c', 'model_test.c', 'model_write.c', include_directories: test_includes, link_with: support,
  dependencies: [walrus_dep])
foreach backend : ['fd', 'fd-no-uring', 'mmap', 'memory']
  test('model on ' + backend, model_test, args: ['--ops', '5000', '--backend', backend], suite: 'property', timeout: 180)
endforeach
# A sanitizer wants to be the first library that is loaded.
if get_option('b_sanitize') == 'none'
  test('model with jitter', model_test, args: ['--ops', '10000', '--backend', 'fd'], env: {'LD_PRELOAD': jitter.full_path()},
    depends: jitter, suite: 'long', timeout: 180)
endif
