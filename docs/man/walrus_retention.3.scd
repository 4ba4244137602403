walrus_retention(3)

# NAME

walrus\_retention\_parse, walrus\_retention\_text, walrus\_topic\_trim - choose which entries a topic keeps

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# LIMITS

An age refuses the unit m, which could mean minutes or months. A limit also works without its prefix, as in "7days" or
"10G". It must then be at least a day or 1 MiB, and its unit cannot be k or m, because a wrong guess would free entries.

# TYPES

@types walrus_retention_mode walrus_retention@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
walrus_retention_parse("age:7d", &options.retention, &error);
walrus_topic_trim(topic, 1000, &error);
```

# SEE ALSO

*libwalrus*(3)
