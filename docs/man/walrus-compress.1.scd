walrus-compress(1)

# NAME

walrus-compress - pack a log at once, or turn compression on or off

# SYNOPSIS

@usages@
# DESCRIPTION

A log with compression on rewrites its finished blocks as packs, in the background. New logs have it on, unless
*WALRUS\_COMPRESS* or the daemon's option *compress* is off.

A daemon that has the option stores it again at each start and reload, which overrides this command. Only root, the
log's owner, and a credential with the right *admin* and without a uid may run it.

Blocks of 4 KiB, damaged blocks, and data that does not shrink by an eighth stay uncompressed. Nothing is packed in a
read-only log, or on a file system that cannot punch holes. Without a daemon, *produce*, *batch*, *import*,
*topic create* and *group create* pack some older blocks before they exit.

See *walrus*(1) for global options, exit codes and environment variables.

@command compress@
# EXAMPLES

```
$ seq 100000 | walrus produce numbers
$ walrus compress numbers
$ walrus stat --space
$ walrus compress --off
```

# SEE ALSO

*walrus*(1), *walrus-stat*(1), *walrus-backup*(1), *walrusfs*(8)
