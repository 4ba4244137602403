walrus_cursor(3)

# NAME

walrus\_cursor\_open, walrus\_cursor\_close, walrus\_cursor\_read, walrus\_cursor\_skip\_damage, walrus\_cursor\_get,
walrus\_cursor\_set, walrus\_cursor\_move, walrus\_cursor\_missed, walrus\_cursor\_list, walrus\_cursor\_find,
walrus\_cursor\_delete, walrus\_cursors\_forget\_damaged, walrus\_group\_create, walrus\_group\_configure,
walrus\_group\_delete, walrus\_group\_find, walrus\_group\_list - consume entries with cursors and groups

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_cursor_flags walrus_cursor_info walrus_queue_info walrus_backlog_info walrus_schedule_info@
@types walrus_group_info walrus_cursor_parts walrus_activity_info walrus_limits_info walrus_group_settings@
@types walrus_group_setting walrus_limits@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
walrus_group_create(log, "billing", NULL, &error);
walrus_cursor_open(topic, "billing", NULL, &cursor, &error);
limits.max_bytes = 65536;
limits.max_entries = 100;
walrus_cursor_read(cursor, &limits, 0, &entries, &error);
walrus_cursor_close(cursor, &error);
```

# SEE ALSO

*libwalrus*(3), *walrus\_take*(3)
