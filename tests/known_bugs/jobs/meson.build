# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'a hanging job never becomes a dead letter': ['deadlines.sh', 'hanging_job_becomes_a_dead_letter', 'no dead letter after its last timeout', 'extra'],
  'a frozen worker keeps its job': ['deadlines.sh', 'frozen_worker_loses_its_job', 'no deadline for the job of a frozen worker'],
  'due_ns is not the time that was set': ['deadlines.sh', 'due_time_is_exact', 'the due times: .* got \'[0-9]{19}'],
  'a hanging worker is not named after a restart': ['deadlines.sh', 'hanging_worker_is_named_after_a_restart', 'restart is not named', 'extra'],
  'a remote mount counts too many redeliveries': ['dead_letters.sh', 'remote_mount_counts_redeliveries', 'got \'group.default.redeliveries 2\''],
}
  known_bugs += {name: {'command': [bash.full_path(), files(row[0]), row[1]], 'shows': row[2], 'suite': row.get(3, [])}}
endforeach

slept_library = shared_library('slept', 'slept.c', override_options: 'b_sanitize=none')
known_bugs += {'a delay does not count a sleep of the machine': {
  'command': [bash.full_path(), files('deadlines.sh'), 'delay_counts_a_sleep_of_the_machine'],
  'shows': 'the sleep has postponed the job',
  'env': {'SLEPT_LIBRARY': slept_library.full_path()},
  'depends': slept_library,
}}
