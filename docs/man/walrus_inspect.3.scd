walrus_inspect(3)

# NAME

walrus\_inspect, walrus\_repair, walrus\_inspect\_names, walrus\_log\_check\_files - check and repair a log, or list its names

# SYNOPSIS

@synopsis@
# DESCRIPTION

@functions@
# TYPES

@types walrus_inspect_flags walrus_item_kind walrus_verdict walrus_item walrus_inspect_summary walrus_name_kind@
@types walrus_repair_flags walrus_repair_kind walrus_repair_step walrus_repair_summary@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# SEE ALSO

*libwalrus*(3), *walrus-check*(1)
