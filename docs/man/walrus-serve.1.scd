walrus-serve(1)

# NAME

walrus-serve - serve a log over TCP, alone or as a cluster node

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

A build without libraft, libuv or OpenSSL refuses *--node-id* and *--cluster-key* with exit code 69.

@command serve@
# EXAMPLES

Serve one log on port 8080, and mount it too:

```
walrus serve -D data --mount mnt
```

Found a cluster on the host 10.0.0.1, then add a node on 10.0.0.2. Both need the same key file.

```
walrus cluster key cluster.key
walrus serve --node-id 1 --raft-host 10.0.0.1 \
    --cluster-key cluster.key
walrus serve --node-id 2 --raft-host 10.0.0.2 \
    --cluster-key cluster.key --join 10.0.0.1:6000
```

# SEE ALSO

*walrus*(1), *walrus-cluster*(1), *walrus-cli*(1), *walrusfs*(8)
