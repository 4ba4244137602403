walrus-json(7)

# NAME

walrus-json - the output of --json

# DESCRIPTION

@markdown man/walrus-json.7.md@
# SEE ALSO

*walrus*(1)
