walrusfs(5)

# NAME

walrusfs - files and configuration of a mounted log

# DESCRIPTION

@markdown mount.md@
@markdown configuration.md@
# SEE ALSO

*walrusfs*(8), *walrus*(1)
