#!/bin/sh
# A worker that doubles numbers, and tries anything else again later. Usage: worker.sh mnt/.work/jobs
# Run other programs with 5>&-. One that inherits the queue would hold the job after this worker has died.
exec 5<>"$1"
while IFS= read -r job <&5; do
    case $job in
    '' | 0?* | *[!0-9]*) echo 'nack 30s' >&5 ;;
    *) echo $((job * 2)) && echo ack >&5 ;;
    esac
done
