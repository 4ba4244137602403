status_tests = {}
if microhttpd.found() and get_option('tools')
  status_tests += {
    'queue reports': ['reports.py', 'Reports', 'programs'],
    'status of pipes and new queues': ['decisions.py', 'Decisions', 'programs'],
    'status notes': ['notes.py', 'Notes', 'programs'],
    'status page in Chromium': ['page.py', 'Page', ['plain', 'long']],
    'status page of queues in Chromium': ['page_queues.py', 'Queues', ['plain', 'long']],
  }
  if have_cluster and have_kafka
    status_tests += {'status page of set-ups in Chromium': ['page_setups.py', ['Damage', 'Servers'], ['plain', 'long']]}
  endif
  if with_network
    status_tests += {'status notes after waiting': ['notes.py', 'Waiting', ['plain', 'long']]}
    status_tests += {'status of a copy whose link drops packets': ['dropped_link.py', 'DroppedLink', ['plain', 'long']]}
  endif
  if curses.found()
    status_tests += {'queues in top': ['reports.py', 'Top', 'programs']}
  endif
endif
status_environment = fs_environment
status_environment.set('PYTHONPATH', meson.project_source_root() / 'tests/cluster/faults')
foreach name, entry : status_tests
  test('mount ' + name, python, args: ['-B', files(entry[0]), entry[1]], env: status_environment,
    depends: [walrusfs, walrus_tool], suite: entry[2], timeout: 600)
endforeach
