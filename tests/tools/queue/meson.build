tool_tests += {
  'acknowledge': [files('acknowledge.sh'), 'programs'],
  'consume': [files('consume.sh'), 'programs'],
  'groups': [files('groups.sh'), 'programs'],
  'job errors': [files('job_errors.sh'), 'programs'],
  'job input': [files('job_input.sh'), 'programs'],
  'parallel jobs': [files('parallel_jobs.sh'), ['programs', 'threads']],
  'worker faults': [files('worker_faults.sh'), 'programs'],
  'workers': [files('workers.sh'), 'programs'],
}

test('tools job guard', executable('test_job_guard', 'test_job_guard.c', dependencies: [tool_dep, cmocka]), suite: 'unit')
test('tools shell text', executable('test_shell_text', 'test_shell_text.c', dependencies: [tool_dep, cmocka]), suite: 'unit')
test('tools line proof', python, args: [files('line_proof.py'), executable('prove_lines', 'prove_lines.c', dependencies: tool_dep)],
  env: tool_environment, suite: 'plain', timeout: 300)

# The upgrade builds the last release from the git history.
pipe_models = {'': [[], '2', 'programs'], ', long': [[], '30', ['programs', 'long']]}
if have_cluster
  pipe_models += {' on a cluster': [['cluster'], '4', ['programs', 'long']], ' of 0.4.0': [['upgrade'], '8', ['plain', 'long']]}
endif
foreach name, entry : pipe_models
  test('model of pipes' + name, python, args: ['-B', files('pipe_model.py'), entry[0]], depends: walrus_tool,
    env: {'WALRUS': walrus_tool.full_path(), 'WALRUS_TEST_EPISODES': entry[1]}, suite: entry[2], timeout: 600)
endforeach

test('tools pipe pause', executable('test_pipe_pause', 'test_pipe_pause.c', dependencies: [tool_dep, cmocka],
  link_args: ['-Wl,--wrap=clock_gettime', '-Wl,--wrap=service_cursor_find', '-Wl,--wrap=service_jobs_list']),
  suite: 'unit')

foreach shell : ['bash', 'zsh', 'fish']
  test('tools completion quoting in ' + shell, python, args: [files('completion_quoting.py'), shell], env: tool_environment,
    depends: walrus_tool, suite: shell == 'bash' ? 'plain' : ['plain', 'long'], timeout: 120)
endforeach

if get_option('mount')
  foreach name : ['daemon_loss', 'dead_letter_readers', 'exact_jobs', 'job_processes', 'output', 'pipe', 'pipe_command', 'pipe_failures', 'pipe_filters', 'pipe_parallel', 'pipe_chain', 'revival'] + (have_cluster ? ['outage'] : [])
    test('tools ' + name.replace('_', ' '), bash, args: files(name + '.sh'), depends: [walrus_tool, walrusfs],
      env: {'WALRUS': walrus_tool.full_path(), 'WALRUSFS': walrusfs.full_path()}, suite: 'programs', timeout: 300)
  endforeach

  deep_sleep = shared_library('deep_sleep', 'deep_sleep.c')
  foreach kind : ['daemon'] + (have_cluster ? ['server', 'cluster'] : [])
    foreach name : ['calls', 'idle_worker', 'job_wait']
      test('tools @0@, @1@'.format(name.replace('_', ' '), kind), bash, args: [files(name + '.sh'), kind],
        env: {'WALRUS': walrus_tool.full_path(), 'WALRUSFS': walrusfs.full_path(), 'DEEP_SLEEP': deep_sleep.full_path()},
        depends: [walrus_tool, walrusfs, deep_sleep], suite: kind == 'daemon' ? 'plain' : ['plain', 'long'], timeout: 120)
    endforeach
  endforeach
endif
