#!/bin/bash
# The timeouts and due times of jobs.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

# Prints due_ns of each job of the topic t. jq would round these numbers.
due_times() {
    "$WALRUS" job ls --json t | sed 's/.*"due_ns":\([^,]*\),.*/\1/'
}

# Both workers hang in the same job, so no worker is left to read.
hanging_job_becomes_a_dead_letter() {
    start
    require "$WALRUS" group config default --job-timeout 100ms --max-deliveries 2 --dead-letter failed
    echo poison >>mnt/t
    exec 5<>mnt/.work/t 6<>mnt/.work/t
    require read -r _ <&5
    require read -r _ <&6
    within 3 grep -q poison mnt/failed || fail "the job is no dead letter after its last timeout"
}

# The job is the pid of its worker, and stops that process.
frozen_worker_loses_its_job() {
    local worker
    start
    require "$WALRUS" group config default --job-timeout 20s --max-deliveries 100 --dead-letter failed
    touch mnt/t
    "$WALRUS" consume --follow --exec 'xargs kill -STOP' t &
    worker=$!
    echo "$worker" >>mnt/t
    require eventually grep -q '^State:.T' "/proc/$worker/status"
    if "$WALRUS" job ls --json --state held t | grep -q '"due_ns":null'; then
        fail "the log has no deadline for the job of a frozen worker"
    else
        eventually grep -q . mnt/.peek/t
    fi
}

delay_counts_a_sleep_of_the_machine() {
    local before after
    WALRUS_TEST_SLEPT=$WORK/slept LD_PRELOAD=${SLEPT_LIBRARY:?} start
    echo report >>mnt/t
    exec 5<>mnt/.work/t
    require read -r _ <&5
    require echo nack 1h >&5
    before=$(due_times)
    touch slept
    after=$(due_times)
    if [ "$after" != null ] && [ $(((after - before) / 1000000000)) -gt 3600 ]; then
        fail "the sleep has postponed the job"
    else
        eventually grep -q report mnt/.peek/t
    fi
}

due_time_is_exact() {
    local sequence due=$(($(date +%s) + 3600))
    start
    seq 10 >>mnt/t
    for sequence in {0..9}; do
        require "$WALRUS" job run --at "@$due" t "$sequence" >/dev/null
    done
    expect "the due times" "${due}000000000" "$(due_times | sort -u | xargs)"
}

# The second worker takes its job later, so the report that names it must find the first one overdue too.
hanging_worker_is_named_after_a_restart() {
    require "$WALRUSFS" data mnt -o transport=plain # a mount on io_uring cannot be restarted
    echo job | tee -a mnt/early >>mnt/late
    exec 5<>mnt/.work/early
    require read -r _ <&5
    require "$WALRUS" restart mnt
    require echo extend 1ms >&5
    exec 6<>mnt/.work/late
    require read -r _ <&6
    require echo extend 100ms >&6
    require eventually grep -q 'late: .* has not answered' mnt/.walrus/errors
    grep -q 'early: .* has not answered' mnt/.walrus/errors || fail "the worker from before the restart is not named"
    exec 5>&- 6>&-
    "$WALRUS" umount mnt || fail "umount"
}

run_case "$@"
