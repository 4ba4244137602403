# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'a last delivery loses its deadline with the daemon': ['deadlines.sh', 'deadline_outlasts_the_daemon', 'no dead letter without a take', 'extra'],
  'a cancelled command runs on': ['workers.sh', 'cancelled_command_ends_before_its_key_goes_on', 'next job starts: .* got \'running\''],
  'a job outlives a worker that dies while starting it': ['workers.sh', 'job_of_a_killed_worker_ends', 'the job runs on without its worker'],
  'a worker as the first process leaves zombies': ['workers.sh', 'first_process_leaves_no_zombies', 'have left [0-9]+ zombies'],
  'job ls names pid 1 for a worker in a container': ['workers.sh', 'held_job_names_its_own_worker', 'worker.s pid: .* got \'1\''],
  'a mistyped command empties the queue': ['workers.sh', 'mistyped_command_blames_no_job', 'jobs that wait after ./missing: .* got \'\''],
  'a command with a placeholder finishes jobs in silence': ['workers.sh', 'placeholder_finishes_no_job_in_silence', 'got no job and no hint'],
}
  known_bugs += {name: {'command': [bash.full_path(), files(row[0]), row[1]], 'shows': row[2], 'suite': row.get(3, [])}}
endforeach
