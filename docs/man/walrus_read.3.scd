walrus_read(3)

# NAME

walrus\_seek\_sequence, walrus\_seek\_offset, walrus\_seek\_time, walrus\_read\_entries, walrus\_entries\_free,
walrus\_skip\_damage, walrus\_read\_stream, walrus\_stream\_after - read entries or stream bytes by position

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_entry walrus_entries walrus_position walrus_read_limits@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
limits.max_bytes = 1 << 20;
walrus_seek_sequence(topic, 0, &position, &error);
while (walrus_read_entries(topic, &position, &limits, &entries, &error) == WALRUS_OK && entries.count > 0)
    for (size_t i = 0; i < entries.count; i++)
        fwrite(entries.items[i].data, 1, entries.items[i].length, stdout);
walrus_entries_free(&entries);
```

# SEE ALSO

*libwalrus*(3)
