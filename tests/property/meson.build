# Random operations against a model in memory, on every backend, with closes, kills and power cuts.
model_sources = files('model.c', 'model_budget.c', 'model_consume.c', 'model_groups.c', 'model_jobs.c', 'model_once.c',
  'model_queue.c', 'model_read.c', 'model_rename.c', 'model_retain.c', 'model_session.c', 'model_split.c', 'model_write.c',
  '../crash/job_model.c', '../crash/once_model.c')
model_test = executable('model_test', model_sources, 'model_test.c', include_directories: test_includes, link_with: support,
  link_args: job_clock, dependencies: [walrus_dep])
foreach backend : ['fd', 'fd-no-uring', 'mmap', 'memory']
  test('model on ' + backend, model_test, args: ['--ops', '5000', '--backend', backend], suite: 'unit', timeout: 180)
endforeach
foreach backend : ['fd', 'memory']
  test('model with metadata on ' + backend, model_test, args: ['--metadata', '--ops', '3000', '--backend', backend],
    suite: 'unit', timeout: 180)
endforeach
foreach backend : ['mmap', 'memory']
  test('model with packs on ' + backend, model_test, args: ['--packs', '--metadata', '--ops', '2000', '--backend', backend],
    suite: 'unit', timeout: 180)
endforeach
foreach name, more : {'': [], ' in packs': ['--packs']}
  test('model of runs' + name, model_test, args: ['--lines', '--ops', '3000', '--backend', 'memory'] + more, suite: 'unit', timeout: 180)
endforeach
foreach name, more : {'': [], ' in packs': ['--packs']}
  test('model of totals' + name, model_test, args: ['--totals', '--metadata', '--ops', '3000', '--backend', 'memory'] + more,
    suite: 'unit', timeout: 180)
endforeach
test('model of reserving reads among released jobs', model_test, args: ['--ops', '7000', '--backend', 'memory', '--seed', '2'],
  suite: ['unit', 'long'], timeout: 180)
test('model of jobs in packs', model_test, args: ['--jobs', '--packs', '--ops', '5000'], suite: 'unit', timeout: 180)
test('model of jobs with keys and due times', model_test, args: ['--jobs', '--ops', '50000'], suite: 'unit', timeout: 180)
test('model of unique topics and results', model_test, args: ['--once', '--ops', '20000'], suite: 'unit', timeout: 180)
test('model of the settings of a queue',
  executable('test_queue_settings', 'test_queue_settings.c', include_directories: test_includes, link_with: temp_log,
    dependencies: [walrus_dep, cmocka]),
  env: many_opens + {'WALRUS_TEST_BACKEND': 'memory'}, suite: ['unit', 'on-memory'], timeout: 180)
# A sanitizer wants to be the first library that is loaded.
if get_option('b_sanitize') == 'none'
  test('model with jitter', model_test, args: ['--ops', '10000', '--backend', 'fd'], env: {'LD_PRELOAD': jitter.full_path()},
    depends: jitter, suite: ['plain', 'long'], timeout: 180)
endif

# Against an engine with one guarantee broken, the model must find the difference.
sabotaged_model = executable('model_test_sabotaged', 'model_test.c', objects: model_test.extract_objects(model_sources),
  link_with: support, link_args: job_clock, kwargs: sabotaged)
foreach broken : [['gaps', 'CAME BACK', '5'], ['counts', 'lost deliveries', '4'], ['positions', 'the cursor is at', '4'],
    ['reservation', 'lost deliveries', '4']]
  test('model, control, broken ' + broken[0], bash, suite: ['plain', 'long'], timeout: 120,
    args: ['-c', '"$0" --backend memory --ops 200000 --seed "$3" --break "$1" | grep "$2"', sabotaged_model] + broken)
endforeach
test('model of jobs, control, broken keys', bash, suite: ['plain', 'long'], timeout: 120,
  args: ['-c', '"$0" --jobs --ops 50000 --seed 1 --break keys | grep DIFFERENCE', sabotaged_model])
test('model of results, control, broken round-sync', bash, suite: ['plain', 'long'], timeout: 120,
  args: ['-c', '"$0" --once --ops 50000 --seed 1 --break round-sync | grep DIFFERENCE', sabotaged_model])
