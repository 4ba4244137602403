walrus_once(3)

# NAME

walrus\_topic\_set\_unique, walrus\_cursor\_finish, walrus\_append\_once - store entries and the results of jobs exactly once

# SYNOPSIS

@synopsis@
# DESCRIPTION

A unique topic leaves out repeats, so a producer can repeat any append whose outcome it does not know. An entry's id is
its header WALRUS\_ID ("walrus.id"), or else its key and payload. An empty header fails the append with
WALRUS\_E\_INVALID. A repeat does not extend the time for which its id is
remembered. A topic remembers up to WALRUS\_UNIQUE\_IDS\_MAX (10,000,000) ids, in at most 64 bytes of memory each.

The receipt of a repeat has WALRUS\_REPEATED as its sequence and its offset. So has the receipt for a whole batch if any
of its entries was a repeat. walrus\_append\_batch\_topics() gives a receipt for each entry.

walrus\_cursor\_finish() stores a job's results together with its acknowledgement, so a worker that dies never writes
them twice. Effects outside the log can still happen more than once.

@functions@
# TYPES

@types walrus_result walrus_producer walrus_numbered_batch@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

Copy one job to the topic "done", exactly once:

```
limits.max_entries = 1;
if (walrus_cursor_take(cursor, &limits, 0, 0, &entries, &error) == WALRUS_OK && entries.count > 0) {
    struct walrus_run job = {entries.items[0].sequence, entries.items[0].sequence + 1};
    struct walrus_result result = {"done", {entries.items[0].data, entries.items[0].length}, {NULL, 0}};
    walrus_cursor_finish(cursor, &job, 1, &result, 1, &error);
}
```

# SEE ALSO

*libwalrus*(3), *walrus\_append*(3), *walrus\_take*(3), *walrus\_metadata*(3)
