walrus_replica(3)

# NAME

walrus\_stamp\_use, walrus\_open\_replica, walrus\_write\_back, walrus\_expiry\_list, walrus\_quota\_check\_append, walrus\_quota\_check\_create - make the same changes to several logs

# SYNOPSIS

@synopsis walrus_stamp_use walrus_open_replica walrus_write_back walrus_expiry_list walrus_quota_check_append walrus_quota_check_create@
# DESCRIPTION

A change normally depends on the clock, the process's user and the local block layout. A stamp replaces the first two.
A log opened as a replica makes no decision that depends on the third. One node computes those decisions with the
calls below and sends them to every replica as ordinary changes.

@functions walrus_stamp_use walrus_open_replica walrus_write_back walrus_expiry_list walrus_quota_check_append walrus_quota_check_create@
# TYPES

@types walrus_stamp walrus_expiry_kind walrus_expiry@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# EXAMPLES

```
struct walrus_stamp stamp = {.time_ns = 1798256630000000000, .uid = 1000, .gid = 1000};
walrus_stamp_use(&stamp);
walrus_append(topic, "order-17", 8, 0, NULL, &error);
walrus_stamp_use(NULL);
```

# SEE ALSO

*libwalrus*(3), *walrus\_backup*(3)
