walrus-cluster(1)

# NAME

walrus-cluster - start, inspect and change a cluster

# SYNOPSIS

@usages@
# DESCRIPTION

A cluster keeps the same topics on several nodes, and accepts writes while a majority of them is running. Each node is
one *walrus-serve*(1). All commands but *up*, *down*, *restore* and *key* ask the node that runs in the data directory (_DIR_ or
*-D*). The directory of *up* stands for the first of its nodes that runs.

See *walrus*(1) for global options, exit codes and environment variables.

@command cluster up@
@command cluster down@
@command cluster status@
@command cluster remove@
@command cluster transfer@
@command cluster move@
@command cluster shards@
@command cluster balance@
@command cluster drain@
@command cluster recover@
@command cluster restore@
@command cluster abandon@
@command cluster upgrade@
@command cluster verify@
@command cluster key@
# PROCEDURES

@markdown man/walrus-cluster.1.md@
# EXAMPLES

```
$ walrus cluster up demo
$ echo hello >>demo/mnt1/orders
$ cat demo/mnt2/orders
$ walrus cluster transfer -D demo/data1 2
$ walrus cluster status demo
$ walrus cluster verify -D demo
$ walrus cluster shards -D demo 2
$ walrus cluster up --nodes 4 demo
$ walrus cluster drain -D demo 2
$ walrus cluster balance -D demo --wait
$ walrus cluster down demo
```

# SEE ALSO

*walrus*(1), *walrus-serve*(1), *walrus-backup*(1)
