walrus-queue(7)

# NAME

walrus-queue - the exact rules of jobs, pipes and partitions

# DESCRIPTION

@markdown man/walrus-queue.7.md@
# SEE ALSO

*walrus*(1), *walrus-consume*(1), *walrus-job*(1), *walrusfs*(5)
