#!/bin/sh
# A worker that doubles numbers, and tries anything else again later. Usage: worker.sh mnt/.work/jobs

# In parentheses, so that an error or an `exit` ends only the job.
run() (
    case $1 in '' | 0?* | *[!0-9]*) echo "not a number" >&2 && exit 1 ;; esac
    echo $(($1 * 2))
)

# The running job finishes first. An exit in its middle would count as a failed delivery.
stopping=
trap stopping=yes TERM

exec 5<>"$1"
while [ -z "$stopping" ] && IFS= read -r job <&5; do
    # A program that inherits the queue would hold the job after this worker has died, so the job runs without it.
    if run "$job" 5>&-; then answer=ack; else answer='nack 30s'; fi
    # The answer fails if the job was given back, for example after a timeout. The shell cannot tell that from other
    # errors, so open the queue again. The job will be delivered again in either case.
    echo "$answer" >&5 || { exec 5>&- && sleep 1 && exec 5<>"$1"; }
done
