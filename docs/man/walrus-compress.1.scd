walrus-compress(1)

# NAME

walrus-compress - pack a log at once, or turn compression on or off

# SYNOPSIS

@usages@
# DESCRIPTION

A log with compression on rewrites its finished blocks as packs, in the background. New logs have it on, unless
*WALRUS\_COMPRESS* or the daemon's option *compress* is off. Versions before 0.2.4 cannot open a log in which it has ever
been on.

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
