walrus-jobs(7)

# NAME

walrus-jobs - the exact rules of workers, retries and dead letters

# DESCRIPTION

@markdown man/walrus-jobs.7.md@
# SEE ALSO

*walrus*(1), *walrus-consume*(1), *walrus-job*(1), *walrus-pipes*(7), *walrus-partitions*(7), *walrusfs*(5)
