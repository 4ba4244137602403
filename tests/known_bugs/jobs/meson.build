# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'a hanging job never becomes a dead letter': ['deadlines.sh', 'hanging_job_becomes_a_dead_letter', 'no dead letter after its last timeout', 'extra'],
  'a frozen worker keeps its job': ['deadlines.sh', 'frozen_worker_loses_its_job', 'no deadline for the job of a frozen worker'],
  'due_ns is not the time that was set': ['deadlines.sh', 'due_time_is_exact', 'the due times: .* got \'[0-9]{19}'],
  'a hanging worker is not named after a restart': ['deadlines.sh', 'hanging_worker_is_named_after_a_restart', 'restart is not named', 'extra'],
  'a cancelled command runs on': ['workers.sh', 'cancelled_command_ends_before_its_key_goes_on', 'next job starts: .* got \'running\''],
  'a job outlives a worker that dies while starting it': ['workers.sh', 'job_of_a_killed_worker_ends', 'the job runs on without its worker'],
  'a worker as the first process leaves zombies': ['workers.sh', 'first_process_leaves_no_zombies', 'have left [0-9]+ zombies'],
  'job ls names pid 1 for a worker in a container': ['workers.sh', 'held_job_names_its_own_worker', 'worker.s pid: .* got \'1\''],
  'a mistyped command empties the queue': ['workers.sh', 'mistyped_command_blames_no_job', 'jobs that wait after ./missing: .* got \'\''],
  'a command with a placeholder finishes jobs in silence': ['workers.sh', 'placeholder_finishes_no_job_in_silence', 'got no job and no hint'],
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
