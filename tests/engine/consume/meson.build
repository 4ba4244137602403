plain_tests += {
  'compaction': files('test_compaction.c'),
  'outstanding': files('test_outstanding.c'),
}
on_backends += {
  'acknowledge': [files('test_acknowledge.c'), ['unit', 'threads']],
  'acknowledge_model': [files('test_acknowledge_model.c'), ['unit', 'threads']],
  'acknowledged_file': [files('test_acknowledged_file.c'), ['unit']],
  'cursor': [files('test_cursor.c'), ['unit']],
  'cursor_errors': [files('test_cursor_errors.c'), ['unit']],
  'cursor_worker': [files('test_cursor_worker.c'), ['unit', 'threads']],
  'damaged_cursors': [files('test_damaged_cursors.c'), ['unit']],
  'delays': [files('test_delays.c'), ['unit']],
  'group_cursors': [files('test_group_cursors.c'), ['unit', 'threads']],
  'groups': [files('test_groups.c'), ['unit', 'threads']],
  'work_queue': [files('test_work_queue.c'), ['unit', 'threads']],
  'kept': [files('test_kept.c'), ['unit', 'threads']],
}
on_memory += {
  'ack_commit': files('test_ack_commit.c'),
  'deadlines': files('test_deadlines.c'),
  'due_later': files('test_due_later.c'),
  'first_delivery': files('test_first_delivery.c'),
  'full_queue': files('test_full_queue.c'),
  'job_accounts': files('test_job_accounts.c'),
  'limits': files('test_limits.c'),
  'many_passed': files('test_many_passed.c'),
  'offsets': files('test_offsets.c'),
  'ordered': files('test_ordered.c'),
  'queue_file': files('test_queue_file.c'),
  'redrive_runs': files('test_redrive_runs.c'),
  'replica_consumers': files('test_replica_consumers.c'),
  'reserve': files('test_reserve.c'),
  'results': files('test_results.c'),
  'rounds': files('test_rounds.c'),
  'unsaved': files('test_unsaved.c'),
}
on_files += {
  'container': [files('test_container.c'), ['unit']],
}
