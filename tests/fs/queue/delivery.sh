#!/bin/bash
# At least once, with several readers: what was on its way to one of them when the daemon is killed comes again, whatever the others
# got meanwhile. HELD_REPLY_LIBRARY (held_reply.c) keeps the answer back. .drain, O_NONBLOCK and the control socket, over both transports.
. "$(dirname "$0")/../lib.sh"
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

wait_for_first() {
    until [ -e "$DATA/held" ]; do
        kill -0 "$DAEMON" 2>/dev/null || { cat "$WORK/stderr" >&2; exit 1; }
        sleep 0.01
    done
}

# loses_nothing TRANSPORT FIRST SECOND: how the two read.
loses_nothing() {
    local transport=$1 first second
    local -a how=(-o "consistency=at-least-once:1,transport=$transport")
    rm -rf "$DATA"
    export HELD_REPLY=held-on HELD_REPLY_FILE=$DATA/held
    LD_PRELOAD=$HELD_REPLY_LIBRARY start_on "$transport" "${how[@]}"
    printf 'held-on\nanother\n' >"$WORK/two"
    cat "$WORK/two" >>"$MNT/t"
    on_cpu "${CPUS[0]}" "$2" >/dev/null 2>&1 &
    first=$!
    wait_for_first
    on_cpu "${CPUS[1]}" "$3" >"$WORK/second" 2>/dev/null &
    second=$!
    # It gets nothing, which takes no time to find out; a daemon that lets it go on answers within a moment.
    for _ in $(seq 15); do
        [ -s "$WORK/second" ] && break
        sleep 0.02
    done
    sleep 0.05 # what it got is acknowledged with its next call
    crash
    wait "$first" "$second" 2>/dev/null
    fusermount3 -u -z "$MNT"
    unset HELD_REPLY
    start_on "$transport" "${how[@]}"
    drain >"$WORK/again"
    cat "$WORK/second" "$WORK/again" | sort -u >"$WORK/got"
    sort "$WORK/two" >"$WORK/wanted"
    same "$*: entries that reached somebody" "$WORK/wanted" "$WORK/got"
    stop
}

start_on() {
    local transport=$1
    shift
    if [ "$transport" = uring ]; then
        with_uring start_here "$@"
    else
        start_here "$@"
    fi
}

mapfile -t CPUS < <(python3 -c 'import os; print(*sorted(os.sched_getaffinity(0)), sep="\n")')
CPUS+=("${CPUS[0]}")
for second in drain nonblock socket; do
    loses_nothing plain drain "$second"
done
loses_nothing plain nonblock drain
if has_uring && [ "${#CPUS[@]}" -gt 2 ]; then
    for second in drain nonblock socket; do
        loses_nothing uring drain "$second"
    done
fi
finish
