walrusfs(5)

# NAME

walrusfs - the files of a mounted log

# DESCRIPTION

@markdown man/walrusfs.5.md@
# SEE ALSO

*walrusfs*(8), *walrus*(1)
