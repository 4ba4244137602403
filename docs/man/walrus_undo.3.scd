walrus_undo(3)

# NAME

walrus\_undo\_configure, walrus\_undo\_info, walrus\_topic\_unlink, walrus\_deleted\_list,
walrus\_topic\_restore, walrus\_topic\_purge - recover from an accidental read or unlink

# SYNOPSIS

@synopsis@
# DESCRIPTION

With undo on, a log keeps two things while it has room: entries that were consumed under the default retention, and
topics that were removed with walrus\_topic\_unlink(). An explicit retention (also "consumed"), walrus\_topic\_trim()
and walrus\_topic\_delete() keep nothing. Undo is off until walrus\_undo\_configure() turns it on.

Both go when the disk runs low, and before an append or the creation of a name would fail for lack of space. An append
with WALRUS\_NONBLOCK then returns WALRUS\_E\_WOULD\_BLOCK. The options *undo* and *undo\_bytes* in *walrusfs*(8) have
the limits. A restorable topic stays in memory.

@functions@
# TYPES

@types walrus_undo_settings walrus_deleted_topic@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
struct walrus_undo_settings undo = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
walrus_undo_configure(log, &undo, &error);
walrus_topic_unlink(log, "orders", NULL, &error);
walrus_topic_restore(log, "orders", 0, "orders-restored", &error);
```

# SEE ALSO

*libwalrus*(3), *walrus-topic*(1)
