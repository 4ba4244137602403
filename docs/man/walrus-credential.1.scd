walrus-credential(1)

# NAME

walrus-credential - create, show and revoke the credentials of remote clients

# SYNOPSIS

@usages@
# DESCRIPTION

A credential admits a client to the client port of *walrus-serve*(1), with certain rights. It is derived from the
server's *--cluster-key*, which the client does not need.

See *walrus*(1) for global options, exit codes and environment variables.

@command credential create@
@command credential show@
@command credential revoke@
# EXAMPLES

```
$ walrus cluster key cluster.key
$ walrus credential create app --cluster-key cluster.key --rights read,write >app.credential
$ walrus credential show app.credential
```

# SEE ALSO

*walrus*(1), *walrus-serve*(1), *walrus-cluster*(1), *walrus-cli*(1)
