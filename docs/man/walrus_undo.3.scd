walrus_undo(3)

# NAME

walrus\_undo\_configure, walrus\_undo\_info, walrus\_topic\_unlink, walrus\_deleted\_list,
walrus\_topic\_restore, walrus\_topic\_purge - recover from an accidental read or unlink

# SYNOPSIS

@synopsis walrus_undo_configure walrus_undo_info walrus_topic_unlink walrus_deleted_list walrus_topic_restore walrus_topic_purge@
# DESCRIPTION

With undo on, a log keeps two things while it has room: entries that were consumed under the default retention, and
topics that were removed with walrus\_topic\_unlink(). An explicit retention (also "consumed"), walrus\_topic\_trim()
and walrus\_topic\_delete() keep nothing. Undo is off until walrus\_undo\_configure() turns it on.

Consumed entries go only while they take more than the byte limit and less than 15 % of the disk is free. Unlinked
topics go in the same way, and also when their time is over. Both go before an append or the creation of a name would
fail for lack of space or quota, and an append with WALRUS\_NONBLOCK then returns WALRUS\_E\_WOULD\_BLOCK. The oldest
goes first. While a group has never been used, the retention "consumed" keeps entries as the default does.

A restorable topic stays in memory. The log keeps at most 16,384 of them, or one for each 64 KiB of the byte limit if
that is more, and purges the oldest first.

@functions walrus_undo_configure walrus_undo_info walrus_topic_unlink walrus_deleted_list walrus_topic_restore walrus_topic_purge@
# TYPES

@types walrus_undo_settings walrus_deleted_topic@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# EXAMPLES

```
struct walrus_undo_settings undo = {WALRUS_UNDO_TIME_MS_DEFAULT, WALRUS_UNDO_BYTES_DEFAULT};
walrus_undo_configure(log, &undo, &error);
walrus_topic_unlink(log, "orders", NULL, &error);
walrus_topic_restore(log, "orders", 0, "orders-restored", &error);
```

# SEE ALSO

*libwalrus*(3), *walrus-topic*(1)
