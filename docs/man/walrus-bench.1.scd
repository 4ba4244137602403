walrus-bench(1)

# NAME

walrus-bench - measure walrus against plain files and other logs

# SYNOPSIS

@usages@
# DESCRIPTION

*walrus*(1) describes the common options, the exit codes and the environment. The benchmarks are a separate program,
_libexec/walrus/walrus-bench_, which *walrus* runs. Each works in a temporary directory and removes it afterwards.

The daemons that a benchmark starts do not compress, so that results stay comparable between versions. Set
*WALRUS_COMPRESS=on* to measure them with their default. *bench breadth*, *bench space*, the rows of *bench mount*
that use the default settings, and the rows jobs-single, results and live of *bench cluster* choose for themselves.

@command bench writes@
@command bench reads@
@command bench batch@
@command bench peers@
@command bench reference@
@command bench limits@
@command bench mount@
@command bench breadth@
@command bench cluster@
@command bench kafka@
@command bench space@
@command bench open@
@command bench topics@
@command bench scale@
@command bench all@
# EXAMPLES

```
$ walrus bench writes -t 1 --fsync=none --runs=1 --duration=200ms --csv writes.csv
$ walrus bench scale --bytes=1M --topics=10 --groups=1 --csv scale.csv
$ walrus bench all --quick --output results open topics
```

To measure the cost of exactly-once with the lines of a real log, run the rows _pipe_, _pipe-state_, _filter-cheap_,
_filter-costly_, _unique-cat_ and _unique-write_ of *bench mount*, and the row _results_ of *bench cluster*, each with
*--lines*=_FILE_. The rows of *bench mount* pass over the file once, so give them about 100 MB.

# SEE ALSO

*walrus*(1)
