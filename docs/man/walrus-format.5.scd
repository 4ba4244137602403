walrus-format(5)

# NAME

walrus-format - the files of a message log

# DESCRIPTION

@markdown internals/format.md@
# SEE ALSO

*walrus-check*(1), *libwalrus*(3)
