walrus_open(3)

# NAME

walrus\_options\_init, walrus\_options\_defaults, walrus\_open, walrus\_close, walrus\_sync,
walrus\_log\_info, walrus\_log\_release\_memory, walrus\_log\_configure, walrus\_sync\_policy\_parse,
walrus\_sync\_policy\_text, walrus\_consistency\_parse, walrus\_consistency\_text, walrus\_version - open, close and configure a log, and parse its options

# SYNOPSIS

@synopsis walrus_options_init walrus_options_defaults walrus_open walrus_close walrus_sync walrus_log_info walrus_log_release_memory walrus_log_configure walrus_sync_policy_parse walrus_sync_policy_text walrus_consistency_parse walrus_consistency_text walrus_version@
# DESCRIPTION

@functions walrus_options_init walrus_options_defaults walrus_open walrus_close walrus_sync walrus_log_info walrus_log_release_memory walrus_log_configure walrus_sync_policy_parse walrus_sync_policy_text walrus_consistency_parse walrus_consistency_text walrus_version@
# TYPES

@types walrus_options walrus_sync_mode walrus_sync_policy walrus_consistency_mode walrus_consistency walrus_backend walrus_access walrus_log_info@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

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
