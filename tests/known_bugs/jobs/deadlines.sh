#!/bin/bash
# The deadline of a job's last delivery is only in memory.
# shellcheck disable=SC2317,SC2119 # run_case calls the functions; start needs no options
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

deadline_outlasts_the_daemon() {
    start
    require "$WALRUS" group config default --job-timeout 2s --max-deliveries 1 --dead-letter failed
    echo poison >>mnt/t
    exec 5<>mnt/.work/t
    require read -r _ <&5
    crash
    exec 5>&-
    unmount
    start
    within 5 grep -qx poison mnt/failed || fail "no dead letter without a take"
}

run_case "$@"
