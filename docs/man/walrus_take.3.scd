walrus_take(3)

# NAME

walrus\_cursor\_take, walrus\_cursor\_acknowledge, walrus\_cursor\_acknowledge\_start,
walrus\_cursor\_try\_acknowledge, walrus\_cursor\_give\_back, walrus\_cursor\_take\_jobs,
walrus\_cursor\_deliveries, walrus\_cursor\_reject, walrus\_cursor\_release, walrus\_cursor\_dead\_letter,
walrus\_cursor\_claim, walrus\_cursor\_claim\_jobs, walrus\_cursor\_find\_run, walrus\_cursor\_delay, walrus\_cursor\_extend,
walrus\_group\_set\_backoff, walrus\_group\_get\_backoff, walrus\_backoff\_delay\_ms, walrus\_group\_set\_ordered, walrus\_group\_get\_ordered,
walrus\_group\_set\_queue, walrus\_group\_get\_queue, walrus\_consumers\_next\_deadline,
walrus\_consumers\_expire, walrus\_consumers\_expire\_with, walrus\_consumers\_set\_timer,
walrus\_cursor\_is\_searching, walrus\_cursor\_set\_holder, walrus\_consumers\_export, walrus\_consumers\_import - run a
work queue

# SYNOPSIS

@synopsis walrus_cursor_take walrus_cursor_acknowledge walrus_cursor_try_acknowledge walrus_cursor_acknowledge_start walrus_cursor_give_back walrus_cursor_find_run walrus_cursor_take_jobs walrus_cursor_deliveries walrus_cursor_reject walrus_cursor_delay walrus_cursor_extend walrus_cursor_release walrus_cursor_dead_letter walrus_cursor_claim walrus_cursor_claim_jobs walrus_group_set_queue walrus_group_get_queue walrus_group_set_backoff walrus_group_get_backoff walrus_backoff_delay_ms walrus_group_set_ordered walrus_group_get_ordered walrus_consumers_next_deadline walrus_consumers_expire walrus_consumers_expire_with walrus_consumers_set_timer walrus_cursor_is_searching walrus_cursor_set_holder walrus_consumers_export walrus_consumers_import@
# DESCRIPTION

@functions walrus_cursor_take walrus_cursor_acknowledge walrus_cursor_try_acknowledge walrus_cursor_acknowledge_start walrus_cursor_give_back walrus_cursor_find_run walrus_cursor_take_jobs walrus_cursor_deliveries walrus_cursor_reject walrus_cursor_delay walrus_cursor_extend walrus_cursor_release walrus_cursor_dead_letter walrus_cursor_claim walrus_cursor_claim_jobs walrus_group_set_queue walrus_group_get_queue walrus_group_set_backoff walrus_group_get_backoff walrus_backoff_delay_ms walrus_group_set_ordered walrus_group_get_ordered walrus_consumers_next_deadline walrus_consumers_expire walrus_consumers_expire_with walrus_consumers_set_timer walrus_cursor_is_searching walrus_cursor_set_holder walrus_consumers_export walrus_consumers_import@
# TYPES

@types walrus_queue_settings walrus_overdue_report@
# RETURN VALUE

A call that returns *enum walrus\_code* returns WALRUS\_OK on success. On failure it fills *struct walrus\_error*, which
may be NULL; see *walrus\_error*(3). All calls are thread-safe.

# EXAMPLES

```
struct walrus_queue_settings queue = {.job_timeout_ms = 30000, .max_deliveries = 3, .dead_letter = "failed"};
walrus_cursor_take_jobs(cursor, &limits, 0, &queue, &entries, NULL, &error);
if (entries.count > 0) {
    const struct walrus_entry *job = &entries.items[0];
    if (fwrite(job->data, 1, job->length, stdout) == job->length && fflush(stdout) == 0)
        walrus_cursor_acknowledge(cursor, job->sequence, 1, &error);
    else
        walrus_cursor_reject(cursor, job->sequence, 1, &queue, NULL, &error);
}
```

# SEE ALSO

*libwalrus*(3), *walrus\_cursor*(3)
