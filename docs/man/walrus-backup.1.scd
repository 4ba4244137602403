walrus-backup(1)

# NAME

walrus-backup - copy a log while it is in use

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command backup@
# EXAMPLES

The second backup copies only the new entries. To restore, use the copy as the data directory.

```
$ seq 10 | walrus produce orders
$ walrus backup copy
$ seq 11 20 | walrus produce orders
$ walrus backup copy
$ walrus check -D copy
$ walrus cat -D copy orders
```

# SEE ALSO

*walrus*(1), *walrus-check*(1)
