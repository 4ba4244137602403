walrus_jobs(3)

# NAME

walrus\_jobs\_list, walrus\_cursor\_set\_worker, walrus\_workers\_list, walrus\_cursor\_cancel,
walrus\_cursor\_reschedule, walrus\_cursor\_snooze, walrus\_cursor\_redrive - see and steer single jobs

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# WAITING FOR JOBS

After *walrus\_jobs\_list*() for all states, the next job that any group finishes wakes the topic's watches, once. To
wait for a job, create a watch (*walrus\_watch*(3)), and list again after each wake-up.

# TYPES

@types walrus_job_state walrus_job walrus_job_filter walrus_worker@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
struct walrus_run job = {17, 18};
walrus_cursor_cancel(cursor, &job, 1, NULL, &error);
```

# SEE ALSO

*libwalrus*(3), *walrus\_take*(3)
