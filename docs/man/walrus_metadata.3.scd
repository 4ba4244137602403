walrus_metadata(3)

# NAME

walrus\_metadata\_add, walrus\_metadata\_check, walrus\_metadata\_next, walrus\_metadata\_find,
walrus\_entry\_metadata, walrus\_item\_metadata, walrus\_append\_with\_metadata - keys, headers and producers' times

# SYNOPSIS

@synopsis@
# DESCRIPTION

An entry's key, headers and producer's time are its metadata. They are stored with the payload, but lengths and offsets
count only payloads. Metadata is one string of bytes, and an empty string means none.

One entry has at most WALRUS\_METADATA\_MAX (61,440) bytes of it. A key counts its length and 3 bytes, a header its
name, its value and 5 bytes, a time 11 bytes and the null mark 3. The five headers of a dead letter do not count.
A buffer of WALRUS\_METADATA\_BUFFER\_BYTES holds the metadata of any entry.

@functions@
# TYPES

@types walrus_field_kind walrus_field@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
char bytes[100];
struct walrus_slice payload = {"order-17", 8}, metadata = {bytes, 0};
struct walrus_field field = {.kind = WALRUS_FIELD_KEY, .value = {"ann", 3}};
walrus_metadata_add(bytes, sizeof bytes, &metadata.length, &field, &error);
walrus_append_with_metadata(topic, &payload, &metadata, 1, 0, NULL, &receipt, &error);

walrus_read_entries(topic, &position, &limits, &entries, &error);
for (size_t i = 0; i < entries.count; i++) {
    metadata = walrus_entry_metadata(&entries.items[i]);
    if (walrus_metadata_find(metadata, WALRUS_FIELD_KEY, NULL, &field))
        fwrite(field.value.data, 1, field.value.length, stdout);
}
```

# SEE ALSO

*libwalrus*(3), *walrus\_append*(3), *walrus\_read*(3)
