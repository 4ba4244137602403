walrus-completion(1)

# NAME

walrus-completion - shell completion, help and version

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command completion@
@command help@
@command version@
# EXAMPLES

```
$ source <(walrus completion bash)
$ walrus help topic create
$ walrus version
```

# SEE ALSO

*walrus*(1)
