walrus_compress(3)

# NAME

walrus\_compression\_set, walrus\_compression\_set\_delay, walrus\_compression\_info, walrus\_compress\_step,
walrus\_compress\_due - compressed storage

# SYNOPSIS

@synopsis@
# DESCRIPTION

With compression on, a background thread rewrites each finished block as a pack, and frees the block. Appends work as
before. Entries keep their contents, sequences, offsets and times, and only take less space on disk. In the library,
compression is off until walrus\_compression\_set() turns it on.

@functions@
# TYPES

@types walrus_compression walrus_compression_info walrus_packing@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
struct walrus_packing packing = {0};
enum walrus_code code = walrus_compression_set(log, true, &error);
while (code == WALRUS_OK && !packing.complete)
	code = walrus_compress_step(log, NULL, &packing, &error);
```

# SEE ALSO

*libwalrus*(3), *walrus-compress*(1)
