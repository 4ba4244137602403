walrus_backup(3)

# NAME

walrus\_point\_create, walrus\_point\_create\_source, walrus\_point\_manifest, walrus\_point\_release,
walrus\_point\_source\_open, walrus\_point\_source\_close, walrus\_point\_copy, walrus\_backup\_run - copy an open log
at one consistent point

# SYNOPSIS

@synopsis@
# DESCRIPTION

A point consists of a manifest and a hold. The manifest contains the log's small files and lists the ranges of the
segment files that hold its entries. The hold keeps these ranges from being freed. The log can go on changing while
another thread, process or machine copies them.

@functions@
# TYPES

@types walrus_point_source walrus_copy_progress walrus_copy walrus_backup_flags walrus_backup walrus_backup_report@
# RETURN VALUE

WALRUS\_OK on success, or a code of *walrus\_error*(3).

# EXAMPLES

```
struct walrus_point *point;
struct walrus_copy copy = {.destination = "copy"};
if (walrus_point_create(log, &point, &error) != WALRUS_OK)
    return 1;
copy.manifest = walrus_point_manifest(point);
if (walrus_sync(log, &error) != WALRUS_OK ||
    walrus_point_source_open("data", NULL, &copy.source, &error) != WALRUS_OK ||
    walrus_point_copy(&copy, &error) != WALRUS_OK)
    fprintf(stderr, "%s\n", error.message);
walrus_point_source_close(&copy.source);
walrus_point_release(point);
```

# SEE ALSO

*libwalrus*(3), *walrus-backup*(1)
