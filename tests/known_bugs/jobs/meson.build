# Each row: what a user sees: [script, case, the failure that it prints, further suites (optional)].
foreach name, row : {
  'a hanging job never becomes a dead letter': ['deadlines.sh', 'hanging_job_becomes_a_dead_letter', 'no dead letter after its last timeout', 'extra'],
  'a frozen worker keeps its job': ['deadlines.sh', 'frozen_worker_loses_its_job', 'no deadline for the job of a frozen worker'],
  'due_ns is not the time that was set': ['deadlines.sh', 'due_time_is_exact', 'the due times: .* got \'[0-9]{19}'],
  'a hanging worker is not named after a restart': ['deadlines.sh', 'hanging_worker_is_named_after_a_restart', 'restart is not named', 'extra'],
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
