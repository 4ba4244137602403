walrus_append(3)

# NAME

walrus\_append, walrus\_append\_batch, walrus\_append\_batch\_topics, walrus\_append\_start, walrus\_append\_complete - append entries and atomic batches

# SYNOPSIS

@synopsis walrus_append walrus_append_batch walrus_append_batch_topics walrus_append_start walrus_append_complete@
# DESCRIPTION

@functions walrus_append walrus_append_batch walrus_append_batch_topics walrus_append_start walrus_append_complete@
# TYPES

@types walrus_append_flags walrus_receipt walrus_slice walrus_batch_entry walrus_pending@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# EXAMPLES

```
struct walrus_slice lines[] = {{"one", 3}, {"two", 3}};
walrus_append(topic, "order-17", 8, WALRUS_DURABLE, &receipt, &error);
walrus_append_batch(topic, lines, 2, 0, &receipt, &error);
```

# SEE ALSO

*libwalrus*(3)
