walrus-partitions(7)

# NAME

walrus-partitions - the exact rules of partitions, keys and headers

# DESCRIPTION

@markdown man/walrus-partitions.7.md@
# SEE ALSO

*walrus*(1), *walrus-topic*(1), *walrus-jobs*(7)
