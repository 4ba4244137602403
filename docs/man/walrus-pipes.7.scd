walrus-pipes(7)

# NAME

walrus-pipes - the exact rules of pipes, results and unique topics

# DESCRIPTION

@markdown man/walrus-pipes.7.md@
# SEE ALSO

*walrus*(1), *walrus-pipe*(1), *walrus-jobs*(7)
