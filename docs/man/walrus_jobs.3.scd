walrus_jobs(3)

# NAME

walrus\_jobs\_list, walrus\_cursor\_set\_worker, walrus\_cursor\_activity, walrus\_workers\_list,
walrus\_cursor\_set\_away, walrus\_topic\_has\_dead\_letters, walrus\_cursor\_keep\_keys, walrus\_cursor\_cancel,
walrus\_cursor\_reschedule, walrus\_cursor\_snooze, walrus\_cursor\_fail, walrus\_cursor\_reject\_with\_detail,
walrus\_cursor\_redrive, walrus\_cursor\_redrive\_runs, walrus\_metadata\_is\_redriven, walrus\_entries\_hide\_redrive,
walrus\_group\_set\_paused, walrus\_group\_get\_paused, walrus\_group\_set\_max\_running, walrus\_group\_set\_rate,
walrus\_group\_get\_limits, walrus\_cursor\_limits - see and steer single jobs

# SYNOPSIS

@synopsis walrus_jobs_list walrus_cursor_set_worker walrus_cursor_set_away walrus_cursor_activity walrus_workers_list walrus_cursor_keep_keys walrus_cursor_cancel walrus_cursor_reschedule walrus_cursor_snooze walrus_topic_has_dead_letters walrus_cursor_fail walrus_cursor_reject_with_detail walrus_cursor_redrive walrus_cursor_redrive_runs walrus_metadata_is_redriven walrus_entries_hide_redrive walrus_group_set_paused walrus_group_get_paused walrus_group_set_max_running walrus_group_set_rate walrus_group_get_limits walrus_cursor_limits@
# DESCRIPTION

@functions walrus_jobs_list walrus_cursor_set_worker walrus_cursor_set_away walrus_cursor_activity walrus_workers_list walrus_cursor_keep_keys walrus_cursor_cancel walrus_cursor_reschedule walrus_cursor_snooze walrus_topic_has_dead_letters walrus_cursor_fail walrus_cursor_reject_with_detail walrus_cursor_redrive walrus_cursor_redrive_runs walrus_metadata_is_redriven walrus_entries_hide_redrive walrus_group_set_paused walrus_group_get_paused walrus_group_set_max_running walrus_group_set_rate walrus_group_get_limits walrus_cursor_limits@
# WAITING FOR JOBS

After *walrus\_jobs\_list*() for all states, the next job that any group finishes wakes the topic's watches, once. To
wait for a job, create a watch (*walrus\_watch*(3)), and list again after each wake-up.

# TYPES

@types walrus_job_state walrus_job walrus_job_filter walrus_activity_info walrus_worker walrus_limits walrus_limits_info@
# RETURN VALUE

A call that returns *enum walrus\_code* returns WALRUS\_OK on success. On failure it fills *struct walrus\_error*, which
may be NULL; see *walrus\_error*(3). All calls are thread-safe.

# EXAMPLES

```
struct walrus_run job = {17, 18};
walrus_cursor_cancel(cursor, &job, 1, NULL, &error);
```

# SEE ALSO

*libwalrus*(3), *walrus\_take*(3)
