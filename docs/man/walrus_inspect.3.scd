walrus_inspect(3)

# NAME

walrus\_inspect, walrus\_repair, walrus\_inspect\_names, walrus\_log\_check\_files - check and repair a log, or list its names

# SYNOPSIS

@synopsis walrus_inspect walrus_repair walrus_inspect_names walrus_log_check_files@
# DESCRIPTION

@functions walrus_inspect walrus_repair walrus_inspect_names walrus_log_check_files@
# TYPES

@types walrus_inspect_flags walrus_item_kind walrus_verdict walrus_item walrus_inspect_summary walrus_name_kind walrus_repair_flags walrus_repair_kind walrus_repair_step walrus_repair_summary@
# RETURN VALUE

Calls that return an *enum walrus\_code* return WALRUS\_OK on success. On failure they fill *error*, which may be NULL,
and leave their outputs unchanged. Calls are thread-safe unless noted. See *walrus\_error*(3).

# SEE ALSO

*libwalrus*(3), *walrus-check*(1)
