walrus_error(3)

# NAME

walrus\_code\_name - error codes and messages

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_code walrus_error@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted.

# EXAMPLES

```
if (walrus_append(topic, "x", 1, 0, NULL, &error) != WALRUS_OK)
    fprintf(stderr, "%s: %s\n", walrus_code_name(error.code), error.message);
```

# SEE ALSO

*libwalrus*(3)
