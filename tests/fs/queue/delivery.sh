#!/bin/bash
# At least once, with several readers: what was on its way to one of them when the daemon is killed comes again, whatever the others
# got meanwhile. HELD_REPLY_LIBRARY (held_reply.c) keeps the answer back. .drain, O_NONBLOCK and the control socket.
. "$(dirname "$0")/../waits.sh"
setup

drain() { cat "$MNT/.drain/t"; }
nonblock() { dd "if=$MNT/t" iflag=nonblock bs=8 status=none; }
socket() { "$WALRUS" -D "$DATA" consume t; }

# On a processor of its own: the thread that serves the other's requests stands still, with io_uring.
on_cpu() {
    local cpu=$1
    shift
    taskset -cp "$cpu" "$BASHPID" >/dev/null 2>&1
    "$@"
}

# With io_uring, the daemon polls until the first answer has arrived, so it never stays asleep.
has_come_to_rest() {
    are_asleep "$1" "$(serving_process)" || grep -qs nanosleep "/proc/$(serving_process)"/task/*/wchan
}

# loses_nothing FIRST SECOND: how the two read.
loses_nothing() {
    local first second
    local -a how=(-o "consistency=at-least-once:1,transport=${WALRUS_TEST_TRANSPORT:-plain}")
    rm -rf "$DATA"
    export HELD_REPLY=held-on HELD_REPLY_FILE=$DATA/held
    LD_PRELOAD=$HELD_REPLY_LIBRARY start "${how[@]}"
    printf 'held-on\nanother\n' >"$WORK/two"
    cat "$WORK/two" >>"$MNT/t"
    on_cpu "${CPUS[0]}" "$1" >/dev/null 2>&1 &
    first=$!
    eventually test -e "$DATA/held" || { cat "$WORK/stderr" >&2; exit 1; }
    on_cpu "${CPUS[1]}" "$2" >"$WORK/second" 2>/dev/null &
    second=$!
    # It should get nothing. If it does get an entry, its next call acknowledges that one.
    eventually has_come_to_rest "$second"
    crash
    wait "$first" "$second" 2>/dev/null
    fusermount3 -u -z "$MNT"
    unset HELD_REPLY
    start "${how[@]}"
    drain >"$WORK/again"
    cat "$WORK/second" "$WORK/again" | sort -u >"$WORK/got"
    sort "$WORK/two" >"$WORK/wanted"
    same "$*: entries that reached somebody" "$WORK/wanted" "$WORK/got"
    stop
}

mapfile -t CPUS < <(python3 -c 'import os; print(*sorted(os.sched_getaffinity(0)), sep="\n")')
[ "${WALRUS_TEST_TRANSPORT-}" != uring ] || [ "${#CPUS[@]}" -gt 1 ] || skip "needs two processors"
CPUS+=("${CPUS[0]}")
for second in drain nonblock socket; do
    loses_nothing drain "$second"
done
loses_nothing nonblock drain
finish
