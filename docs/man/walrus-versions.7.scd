walrus-versions(7)

# NAME

walrus-versions - levels, going back, and mixed versions

# DESCRIPTION

@markdown man/walrus-versions.7.md@
# SEE ALSO

*walrus*(1), *walrus-cluster*(1)
