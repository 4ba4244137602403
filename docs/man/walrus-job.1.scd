walrus-job(1)

# NAME

walrus-job - list, cancel, reschedule and wait for jobs, and replay dead letters

# SYNOPSIS

@usages@
# DESCRIPTION

See *walrus*(1) for global options, exit codes and environment variables.

@command job ls@
@command job cancel@
@command job run@
@command job wait@
@command job redrive@
# EXAMPLES

```
$ seq 3 | walrus produce --delay 1d reminders
$ walrus job ls -n 20 reminders
$ walrus job cancel reminders 0
$ walrus job run reminders 1
$ walrus job run --delay 2h --state later reminders
$ walrus consume -n 1 --exec false --dead-letter failed reminders
$ walrus job wait --timeout 1m reminders 0 1 || echo not all have succeeded
$ walrus job ls failed
$ walrus job redrive --all failed
```

# SEE ALSO

*walrus*(1), *walrus-group*(1), *walrus-jobs*(7)
