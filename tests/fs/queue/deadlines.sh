#!/bin/bash
# The log ends deliveries and moves dead letters although no worker reads. With SLEPT_LIBRARY, tests a sleep instead.
# shellcheck disable=SC2317 # eventually calls the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"

walrus() {
    "$WALRUS" -D "$DATA" "$@"
}

# figure TOPIC GROUP NAME
figure() {
    sed -n "s/^group\.$2\.$3 //p" "mnt/.stat/$1"
}

has_job() {
    [ -n "$(walrus job ls --json "$@")" ]
}

has_no_job() {
    ! has_job "$@"
}

# Prints due_ns of each job. jq would round these numbers.
due_times() {
    walrus job ls --json "$@" | sed 's/.*"due_ns":\([^,]*\),.*/\1/'
}

delays_count_a_sleep() {
    WALRUS_TEST_SLEPT=$WORK/slept LD_PRELOAD=$SLEPT_LIBRARY start
    walrus group config default --job-timeout 1h --backoff 1h
    printf '%s\n' delayed backoff snoozed distant held >>mnt/t
    exec 5<>mnt/.work/t
    for answer in 'nack 1h' nack 'snooze 1h' 'nack 9h'; do
        read -r _ <&5 && echo "$answer" >&5
    done
    read -r _ <&5
    local before
    before=$(due_times --state delayed t | tail -n 1)
    touch slept
    expect "due after eight hours" "delayed backoff snoozed" "$(xargs <mnt/.peek/t)"
    expect "seconds by which a later job has moved" 0 $((($(due_times --state delayed t) - before) / 1000000000))
    echo ack >&5 || fail "a worker that has slept too has lost its job"
    exec 5>&-
}

# Both workers hang in the same job. Only inotify tells tail of the letter.
hanging_job_becomes_a_dead_letter() {
    walrus group create hung --job-timeout 100ms --max-deliveries 2 --dead-letter failed
    touch mnt/failed
    tail -n +1 -f mnt/failed >seen &
    local reader=$!
    echo poison >>mnt/t
    exec 5<>mnt/.work/@hung/t 6<>mnt/.work/@hung/t
    read -r _ <&5
    read -r _ <&6
    eventually grep -qx poison seen
    eventually has_no_job -g hung t
    walrus cat --json failed | grep -q max-deliveries || fail "the letter has no reason"
    kill "$reader"
    wait "$reader"
    exec 5>&- 6>&-
}

job_of_a_killed_worker_becomes_a_dead_letter() {
    local worker
    walrus group create killed --job-timeout 2s --max-deliveries 1 --dead-letter left
    echo poison >>mnt/fatal
    { read -r _ && kill -9 "$BASHPID"; } <>mnt/.work/@killed/fatal &
    worker=$!
    wait "$worker" 2>/dev/null
    eventually grep -qsx poison mnt/left
    eventually has_no_job -g killed fatal
}

# as_other_user TOPIC SCRIPT: runs the script with a file of the group `guests` on descriptor 5.
as_other_user() {
    export PATIENCE
    export -f eventually holds_in_time fail
    setpriv --reuid 4711 --regid 4711 --clear-groups bash -ec "exec 5<>mnt/.work/@guests/$1; $2" ||
        fail "the worker on $1"
}

# A remote mount guesses the rules of such a worker.
timer_has_the_rights_of_the_worker() {
    chmod 755 .
    walrus group create guests --max-deliveries 2 --job-timeout 1h --dead-letter open
    walrus topic create --mode 666 allowed counted refused open
    mkdir -m 1777 mnt/anyones && walrus topic create --mode 644 anyones/closed
    seq 2 | tee -a mnt/allowed mnt/counted >>mnt/refused
    as_other_user allowed 'read -r _ <&5; echo nack >&5; read -r _ <&5; echo extend 1ms >&5; eventually test -s mnt/open'
    expect "redeliveries" 1 "$(figure allowed guests redeliveries)"

    # The take moves this job, because a close has ended its last delivery.
    as_other_user counted '
        read -r _ <&5; echo nack >&5; read -r _ <&5; exec 6<>mnt/.work/@guests/counted
        read -r _ <&6; echo ack >&6; exec 5>&-; eventually grep -qx 1 mnt/.peek/@guests/counted
        echo 3 >>mnt/counted; read -r _ <&6; echo ack >&6'
    expect "redeliveries and letters" "1 1" "$(figure counted guests redeliveries) $(figure counted guests dead_letters)"

    # The owner of a group could have chosen this name, so its workers need the right.
    chown 4711 mnt/refused
    walrus group config guests --max-deliveries 1 --dead-letter anyones/closed --owner 4711
    as_other_user refused 'read -r _ <&5; echo extend 1ms >&5; eventually grep -qx 1 mnt/.peek/@guests/refused'
    # The timer moves this later job of root, so it has passed the first.
    echo later >>mnt/marker && chown 4711 mnt/marker
    exec 5<>mnt/.work/@guests/marker
    read -r _ <&5 && echo extend 1ms >&5
    eventually has_no_job -g guests marker
    exec 5>&-
    expect "the letters of a topic that only root may write" later "$(<mnt/anyones/closed)"
}

due_time_is_exact() {
    local sequence due=$(($(date +%s) + 3600))
    seq 10 >>mnt/exact
    for sequence in {0..9}; do
        walrus job run --at "@$due" exact "$sequence" >/dev/null
    done
    expect "the due times" "${due}000000000" "$(due_times exact | sort -u | xargs)"
}

# The job is the pid of its worker, and stops that process. The grace period is too long to wait for it here.
frozen_worker_has_a_deadline() {
    local worker seconds
    touch mnt/frozen
    "$WALRUS" -D "$DATA" consume --follow --job-timeout 1h --retries 1 --exec 'xargs kill -STOP' frozen &
    worker=$!
    echo "$worker" >>mnt/frozen
    eventually grep -q '^State:.T' "/proc/$worker/status"
    seconds=$(($(due_times --state held frozen | sed s/null/0/) / 1000000000 - $(date +%s)))
    ((seconds > 7000 && seconds < 7300)) || fail "two attempts of an hour end in $seconds seconds"
    kill -9 "$worker"
    wait "$worker" 2>/dev/null
}

hanging_job_outlasts_a_restart() {
    "$WALRUSFS" data mnt -o transport=plain # a mount on io_uring cannot be restarted
    walrus group create once --max-deliveries 1 --dead-letter late
    echo job >>mnt/early
    exec 5<>mnt/.work/@once/early
    read -r _ <&5
    "$WALRUS" restart mnt || fail "restart"
    echo extend 1ms >&5
    eventually grep -q 'early: .* has not answered job 0' mnt/.walrus/errors
    eventually grep -qx job mnt/late
    exec 5>&-
    "$WALRUS" umount mnt || fail "umount"
}

# The second job is within its worker's own limit. The third shows that the timer has passed it.
last_delivery_outlasts_the_daemon() {
    start
    walrus group create crashed --job-timeout 1h --max-deliveries 1 --dead-letter buried
    printf '%s\n' first second third >>mnt/cut
    mkfifo answers
    exec 5<>mnt/.work/@crashed/cut 6<>mnt/.work/@crashed/cut 7<>answers
    read -r _ <&5
    walrus consume -g crashed --ack=manual --max-deliveries 2 --dead-letter buried cut <&7 >taken 2>&1 5>&- 6>&- &
    local worker=$!
    eventually grep -qx second taken
    read -r _ <&6
    walrus group config crashed --job-timeout 1s
    crash
    exec 5>&- 6>&-
    echo nack >&7
    wait "$worker"
    exec 7>&-
    unmount
    start
    eventually grep -qsx third mnt/buried
    expect "the letters" "first third" "$(xargs <mnt/buried)"
}

setup
cd "$WORK" || exit 99
if [ -n "${SLEPT_LIBRARY-}" ]; then
    delays_count_a_sleep
    finish
fi
if is_root || leave_out "another user needs root"; then
    start -o allow_other
    timer_has_the_rights_of_the_worker
else
    start
fi
hanging_job_becomes_a_dead_letter
job_of_a_killed_worker_becomes_a_dead_letter
due_time_is_exact
frozen_worker_has_a_deadline
if [ -z "${WALRUS_TEST_REMOTE-}" ]; then
    stop
    hanging_job_outlasts_a_restart
    last_delivery_outlasts_the_daemon
fi
finish
