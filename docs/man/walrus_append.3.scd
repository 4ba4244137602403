walrus_append(3)

# NAME

walrus\_append, walrus\_append\_batch, walrus\_append\_batch\_topics, walrus\_append\_start,
walrus\_append\_complete - append entries and atomic batches

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_append_flags walrus_receipt walrus_slice walrus_batch_entry walrus_pending@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
struct walrus_slice lines[] = {{"one", 3}, {"two", 3}};
walrus_append(topic, "order-17", 8, WALRUS_DURABLE, &receipt, &error);
walrus_append_batch(topic, lines, 2, 0, &receipt, &error);
```

# SEE ALSO

*libwalrus*(3)
