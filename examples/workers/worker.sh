#!/bin/sh
# A worker that doubles numbers, and tries anything else again later. Usage: worker.sh mnt/.work/jobs
# Run other programs with 5>&-. One that inherits the queue would hold the job after this worker has died.
exec 5<>"$1"
while IFS= read -r job <&5; do
    case $job in
    '' | 0?* | *[!0-9]*) answer='nack 30s' ;;
    *) echo $((job * 2)) && answer=ack || exit ;;
    esac
    # The answer fails if the job was given back, for example after a timeout. The shell cannot tell that from other
    # errors, so open the queue again. The job will be delivered again in either case.
    echo "$answer" >&5 || { exec 5>&- && sleep 1 && exec 5<>"$1"; }
done
