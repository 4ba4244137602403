walrus-stat(1)

# NAME

walrus-stat - statistics and metrics of a log

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command stat@
@command top@
@command metrics@
# WHAT IS COUNTED

@markdown man/walrus-stat.1.md@
# EXAMPLES

```
$ seq 10 | walrus produce orders
$ walrus stat
$ walrus stat --watch=1s -n 2
$ walrus metrics | grep walrus_topic_entries
```

# SEE ALSO

*walrus*(1), *walrus-json*(7)
