walrus-serve(1)

# NAME

walrus-serve - serve a log over TCP, alone or as a cluster node

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

A build without libraft, libuv or OpenSSL refuses *--node-id* and *--cluster-key* with exit code 69. A build without zlib,
lz4, zstd, snappy or OpenSSL refuses *--kafka-port* likewise.

The unit *walrus-node@*_NAME_ runs this command with the options in *WALRUS_SERVE_OPTIONS*: a cluster node with
*--node-id*, and a single server without it.

@command serve@
# KAFKA CLIENTS

Beyond loopback, *--kafka-port* needs *--kafka-cert*, *--kafka-key* and *--cluster-key*, or *--insecure*. Clients then
log in with the identity and the secret of a credential; see *walrus-credential*(1).

*--max-connections*, *--idle-timeout* and *--request-timeout* apply to each of the two ports.

# DETAILS

@markdown man/walrus-serve.1.md@
# EXAMPLES

Serve a log and mount it, produce with a Kafka client, and read the file:

```
mkdir -p mnt
walrus serve -D data --mount mnt --kafka-port 9092 --background
echo hello | kcat -b localhost:9092 -P -t greetings
cat mnt/greetings
walrus umount mnt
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

*walrus*(1), *walrus-cluster*(1), *walrus-credential*(1), *walrus-cli*(1), *walrusfs*(8)
