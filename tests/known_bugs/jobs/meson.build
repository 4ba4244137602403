# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'a cancelled command runs on': ['workers.sh', 'cancelled_command_ends_before_its_key_goes_on', 'next job starts: .* got \'running\''],
  'a job outlives a worker that dies while starting it': ['workers.sh', 'job_of_a_killed_worker_ends', 'the job runs on without its worker'],
  'a worker as the first process leaves zombies': ['workers.sh', 'first_process_leaves_no_zombies', 'have left [0-9]+ zombies'],
  'job ls names pid 1 for a worker in a container': ['workers.sh', 'held_job_names_its_own_worker', 'worker.s pid: .* got \'1\''],
  'a mistyped command empties the queue': ['workers.sh', 'mistyped_command_blames_no_job', 'jobs that wait after ./missing: .* got \'\''],
  'a command with a placeholder finishes jobs in silence': ['workers.sh', 'placeholder_finishes_no_job_in_silence', 'got no job and no hint'],
  'a cancel in the wrong group leaves a cursor': ['steering.sh', 'cancel_in_the_wrong_group_changes_nothing', 'left a cursor of the group default'],
  'a move past one job lets cancelled jobs run': ['steering.sh', 'move_past_a_job_keeps_other_changes', 'got \'first cancelled postponed last\''],
  'a producer can drop all jobs': ['steering.sh', 'cursor_file_needs_the_right_to_consume', 'write to .cursor: .* got \'\''],
  'a reader syncs each line after a cancel': ['steering.sh', 'cancel_far_ahead_keeps_syncs_shared', 'lines took [0-9]+ syncs'],
  'a failed cancel hides what it did': ['steering.sh', 'failed_cancel_says_what_it_did', 'does not say that it cancelled 1 of'],
  'snooze does not warn of retention': ['steering.sh', 'snooze_warns_of_retention', 'no warning that the job expires'],
  'job ls prints a change of direction': ['steering.sh', 'listing_escapes_a_change_of_direction', 'job ls prints U.202E'],
  '.jobs is much slower than job ls': ['steering.sh', 'jobs_file_costs_as_much_as_the_command', '.jobs took [0-9]+ ticks', 'extra'],
  'a redrive trusts an older topic that was renamed': ['dead_letters.sh', 'letters_stay_from_a_topic_that_took_the_name', 'did not go to a stranger: .* got \'0\''],
  'retention frees dead letters before their redrive': ['dead_letters.sh', 'letters_outlast_an_alerting_group', 'wait for their redrive: .* got \'[0-9]\''],
  'a redriven job leaves its key after a grow': ['dead_letters.sh', 'redriven_job_joins_its_key', 'start at once: .* got \'2\''],
  'a redrive from partitions syncs for each letter': ['dead_letters.sh', 'redrive_from_partitions_shares_syncs', 'letters took [0-9]+ syncs'],
  'a redrive without a choice takes all letters in silence': ['dead_letters.sh', 'redrive_without_a_choice_warns', 'redriven without a warning'],
  'a second redrive advises a repeat': ['dead_letters.sh', 'second_redrive_advises_no_repeat', 'would run the redriven jobs twice'],
  'messages say 1 deliveries': ['dead_letters.sh', 'one_delivery_is_singular', 'after 1 deliveries'],
}
  known_bugs += {name: {'command': [bash.full_path(), files(row[0]), row[1]], 'shows': row[2], 'suite': row.get(3, [])}}
endforeach
