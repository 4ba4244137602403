walrus_read(3)

# NAME

walrus\_seek\_sequence, walrus\_seek\_offset, walrus\_seek\_time, walrus\_read\_entries,
walrus\_entries\_free, walrus\_skip\_damage, walrus\_read\_stream, walrus\_stream\_after - read entries or stream bytes by position

# SYNOPSIS

@synopsis walrus_seek_sequence walrus_seek_offset walrus_seek_time walrus_read_entries walrus_entries_free walrus_skip_damage walrus_read_stream walrus_stream_after@
# DESCRIPTION

@functions walrus_seek_sequence walrus_seek_offset walrus_seek_time walrus_read_entries walrus_entries_free walrus_skip_damage walrus_read_stream walrus_stream_after@
# TYPES

@types walrus_entry walrus_entries walrus_position walrus_read_limits@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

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
