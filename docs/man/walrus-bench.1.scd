walrus-bench(1)

# NAME

walrus-bench - measure walrus against plain files and other logs

# SYNOPSIS

@usages@
# DESCRIPTION

*walrus*(1) describes the exit codes. The benchmarks need Python 3.11 or later and bash. They work in a temporary
directory, listen only on loopback, and remove everything afterwards. Some rows need 20 GB of disk.

A row can have several cases, such as _jobs-single/8_ for eight workers. If the first ROW is a set that has all the
others, only those run. _space_ may be followed by a log file, as with *\--lines*.

The peers are the programs in PATH. BullMQ is taken from _node\_modules_ in the working directory, or from NODE\_PATH. A
message names each peer or row that cannot run here, and what it needs. The exit code is then 69 only if nothing was
measured, or with *\--publish*. If a side fails or has not done its work, the other rows still run, and the exit code
is 74.

@command bench@
# EXAMPLES

```
$ walrus bench writes -t 1 --fsync=none --runs=1 --duration=200ms --csv writes.csv
$ walrus bench scale --bytes=1M --topics=10 --groups=1 --csv scale.csv
$ walrus bench all --quick --output results open topics
```

# SEE ALSO

*walrus*(1)
