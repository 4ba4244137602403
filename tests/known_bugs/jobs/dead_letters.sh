#!/bin/bash
# Dead letters and their redrive.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

# The worker is not root. The first job times out twice, and the third read moves it.
remote_mount_counts_redeliveries() {
    needs_root "another user"
    chmod 755 .
    WALRUS_TEST_REMOTE=1 start -o allow_other
    require "$WALRUS" group config default --max-deliveries 2 --job-timeout 1h --dead-letter failed
    require "$WALRUS" topic create --mode 666 t failed
    seq 2 >>mnt/t
    export PATIENCE
    export -f eventually holds_in_time fail
    require as_other_user bash -ec '
        exec 5<>mnt/.work/t
        for _ in 1 2; do
            read -r _ <&5
            echo extend 1ms >&5
            eventually grep -qx 1 mnt/.peek/t
            echo ack >&5 2>/dev/null || true
        done
        read -r _ <&5
        echo ack >&5'
    require test "$(<mnt/failed)" = 1
    expect "the count" "group.default.redeliveries 1" "$(grep default.redeliveries mnt/.stat/t)"
}

run_case "$@"
