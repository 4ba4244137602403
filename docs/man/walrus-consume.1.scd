walrus-consume(1)

# NAME

walrus-consume - consume, filter or read the entries of a topic

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command consume@
@command pipe@
@command peek@
@command cat@
@command tail@
# EXAMPLES

```
$ seq 10 | walrus produce orders
$ walrus cat -o 2:+3 orders
$ walrus tail -n 2 orders
$ walrus tail --since 10m orders
$ walrus peek -n 1 orders
$ walrus consume -n 2 -f "%o %s\n" orders
$ walrus consume -n 2 --exec cat --job-timeout 1m --max-deliveries 3 --dead-letter failed orders
$ walrus consume -n 2 -j 2 orders -- echo order {}
$ walrus consume -n 2 --batch 1000 --output doubled --exec "sed p" orders
$ walrus consume --exec "grep -q ." --retries 3 --backoff 10ms --dead-letter failed orders
$ walrus pipe orders odd grep "[13579]$"
```

# SEE ALSO

*walrus*(1), *walrus-jobs*(7), *walrus-pipes*(7)
