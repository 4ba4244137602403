walrus-check(1)

# NAME

walrus-check - verify, repair and inspect a log

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command check@
@command dump@
# EXAMPLES

```
$ seq 10 | walrus produce orders
$ walrus check
$ walrus dump --topic orders --payload
$ walrus check --json | jq .clean
```

# SEE ALSO

*walrus*(1)
