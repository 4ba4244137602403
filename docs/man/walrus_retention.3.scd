walrus_retention(3)

# NAME

walrus\_retention\_parse, walrus\_retention\_text, walrus\_topic\_trim - choose which entries a topic keeps

# SYNOPSIS

@synopsis walrus_retention_parse walrus_retention_text walrus_topic_trim@
# DESCRIPTION

@functions walrus_retention_parse walrus_retention_text walrus_topic_trim@
# MONTHS AND YEARS

An age may also be in months or years, as in "age:6months" or "age:1y". A month is 31 days and a year is 366, so neither is
ever shorter than in the calendar. The unit m means minutes.

# LIMITS WITHOUT A PREFIX

*walrus\_retention\_parse*() also takes a limit alone, such as "7days" or "10G", and tells an age from a size by its unit.
Such a limit must be at least a day or 1 MiB, and its unit cannot be k or m. Other values could be a timeout, a number of
entries or of months, and a wrong guess would free entries.

# TYPES

@types walrus_retention_mode walrus_retention@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# EXAMPLES

```
walrus_retention_parse("age:7d", &options.retention, &error);
walrus_topic_trim(topic, 1000, &error);
```

# SEE ALSO

*libwalrus*(3)
