walrus-import(1)

# NAME

walrus-import - import a log of the Rust crate walrus-rust

# SYNOPSIS

@usages@
# DESCRIPTION

*walrus*(1) describes the common options, the exit codes and the environment.

@command import@
DIR is the crate's WALRUS_DATA_DIR (by default _wal\_files_). For an instance with a key, it is the subdirectory named
after that key. The import changes nothing in DIR.

A read position can be ambiguous, for example if the crate may have deleted consumed files. The group then starts at
the earliest entry that may be unread, and a message says how many entries it may repeat.

# EXAMPLES

```
$ walrus import --help > /dev/null
```

# SEE ALSO

*walrus*(1)
