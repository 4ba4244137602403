walrus_open(3)

# NAME

walrus\_options\_init, walrus\_options\_defaults, walrus\_open, walrus\_close, walrus\_sync, walrus\_log\_info,
walrus\_log\_release\_memory, walrus\_log\_configure, walrus\_sync\_policy\_parse, walrus\_sync\_policy\_text,
walrus\_consistency\_parse, walrus\_consistency\_text, walrus\_version - open, close and configure a log, and parse its
options

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_options walrus_sync_mode walrus_sync_policy walrus_consistency_mode walrus_consistency walrus_backend@
@types walrus_access walrus_log_info@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
walrus_options_init(&options, &error);
options.data_dir = "data";
options.sync.mode = WALRUS_SYNC_EACH;
if (walrus_open(&options, &log, &error) != WALRUS_OK)
    fprintf(stderr, "%s\n", error.message);
```

# SEE ALSO

*libwalrus*(3)
