mount_tests += {
  'busy_unmount': [files('busy_unmount.sh'), 'programs'],
  'config': [files('config.sh'), 'programs'],
  'crash': [files('crash.sh'), 'programs', ['programs', 'threads']],
  'dead_mount': [files('dead_mount.sh'), 'programs'],
  'guard': [files('guard.sh'), 'programs'],
  'hostile': [files('hostile.sh'), 'programs'],
  'options': [files('options.sh'), 'programs'],
  'owner': [files('owner.sh'), 'programs'],
  'service': [files('service.sh'), 'programs'],
  'start_stop': [files('start_stop.sh'), 'programs'],
}

# What is preloaded has no place before a sanitizer's library.
if get_option('b_sanitize') == 'none'
  escape = shared_library('escape', 'escape.c', dependencies: meson.get_compiler('c').find_library('dl', required: false))
  test('mount confined', bash, args: files('confined.sh'), env: ['WALRUSFS=' + walrusfs.full_path(), 'ESCAPE_LIBRARY=' + escape.full_path()],
    depends: [walrusfs, escape], suite: 'plain', timeout: 120)
  kill_at_worker = shared_library('kill_at_worker', 'kill_at_worker.c',
    dependencies: meson.get_compiler('c').find_library('dl', required: false))
  test('mount revive_close', python, args: ['-B', files('revive_close.py'), kill_at_worker], env: fs_environment,
    depends: [walrusfs, walrus_tool, kill_at_worker], suite: 'plain', timeout: 120)
  foreach transport : ['plain', 'uring'] # nor is a sanitizer's memory that of the daemon
    test('mount memory, ' + transport, bash, args: files('memory.sh'),
      env: ['WALRUSFS=' + walrusfs.full_path(), 'WALRUS_TEST_TRANSPORT=' + transport], depends: walrusfs, suite: 'plain', timeout: 120)
  endforeach
endif
test('mount containers', bash, args: files('containers.sh'), env: fs_environment, depends: [walrusfs, walrus_tool], suite: 'plain', timeout: 120)
test('mount call_filter unit', executable('test_call_filter', 'test_call_filter.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
test('mount confinement unit', executable('test_confinement', 'test_confinement.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
test('mount notify_sandbox unit', executable('test_notify_sandbox', 'test_notify_sandbox.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
test('mount workers unit', executable('test_workers', 'test_workers.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: ['unit', 'threads'], timeout: 120)
test('mount restart', python, args: ['-B', files('restart.py')], env: fs_environment, depends: [walrusfs, walrus_tool], suite: ['programs', 'threads'], timeout: 180)
foreach name : ['revive', 'revive_campaign']
  test('mount ' + name, python, args: ['-B', files(name + '.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
    suite: ['programs', 'threads'], timeout: 180)
endforeach
foreach name, cases : {'cat': ['Local']} + (have_cluster ? {'cat remotely': ['Remote']} : {})
  test('mount ' + name, python, args: ['-B', files('cat.py')] + cases, env: fs_environment, depends: [walrusfs, walrus_tool],
    suite: name == 'cat' ? 'programs' : ['plain', 'extra'], timeout: 180)
endforeach
foreach name, cases : have_cluster ? {'revive_remote': ['Remote'], 'revive_remote_campaign': ['RemoteCampaign']} : {}
  test('mount ' + name, python, args: ['-B', files('revive_remote.py')] + cases, env: fs_environment,
    depends: [walrusfs, walrus_tool], suite: 'programs', timeout: 180)
endforeach
test('mount metrics_pages unit', executable('test_metrics_pages', 'test_metrics_pages.c', include_directories: test_includes,
  dependencies: [fs_dep, cmocka]), suite: 'unit', timeout: 120)
foreach name : ['log_file', 'refusals', 'settings', 'successor_names']
  test('mount ' + name, python, args: ['-B', files(name + '.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
    suite: 'programs', timeout: 180)
endforeach
test('mount compress', python, args: ['-B', files('compress.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
  suite: ['programs', 'threads'], timeout: 180)
if have_cluster and have_kafka
  test('mount first_steps', python, args: ['-B', files('first_steps.py'), 'Server', 'Addresses', 'Files'], env: fs_environment,
    depends: [walrusfs, walrus_tool], suite: ['programs', 'threads'], timeout: 180)
  test('mount first_steps, 512 connections', python, args: ['-B', files('first_steps.py'), 'Connections'], env: fs_environment,
    depends: [walrusfs, walrus_tool], suite: ['plain', 'slow'], timeout: 600)
endif
if microhttpd.found()
  test('mount metrics over HTTP', python, args: ['-B', files('metrics_http.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
    suite: 'programs', timeout: 180)
  if have_cluster
    test('mount node unit', python, args: ['-B', files('node_unit.py')], env: fs_environment, depends: [walrusfs, walrus_tool],
      suite: 'plain', timeout: 180)
  endif
endif
