walrus_take(3)

# NAME

walrus\_cursor\_take, walrus\_cursor\_acknowledge, walrus\_cursor\_give\_back, walrus\_cursor\_take\_jobs,
walrus\_cursor\_deliveries, walrus\_cursor\_reject, walrus\_cursor\_extend, walrus\_cursor\_release,
walrus\_cursor\_dead\_letter, walrus\_group\_set\_queue, walrus\_group\_get\_queue, walrus\_cursor\_retry - run a work queue

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_queue_settings walrus_retry@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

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
