walrus-backup(1)

# NAME

walrus-backup - copy a log while it is in use

# SYNOPSIS

@usages@
# DESCRIPTION

The destination must not be in use, or hold other files or another log. The log frees no space that the backup still has
to read, so a nearly full disk can fill up. *walrus-cluster*(1) describes the backups of a cluster with shards.

See *walrus*(1) for global options, exit codes and environment variables.

@command backup@
# EXAMPLES

The last backup restores the copy.

```
$ seq 10 | walrus produce orders
$ walrus backup copy
$ seq 11 20 | walrus produce orders
$ walrus backup copy
$ walrus backup --verify copy
$ walrus backup -D copy restored
$ walrus cat -D restored orders
```

# SEE ALSO

*walrus*(1), *walrus-check*(1), *walrus-cluster*(1)
