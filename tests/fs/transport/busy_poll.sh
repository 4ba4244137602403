#!/bin/bash
# The loop looks for the next request before it sleeps, unless it is told not to, and it does sleep. The rules: test_busy_poll.c.
. "$(dirname "$0")/../lib.sh"
setup
strace -V >/dev/null 2>&1 || skip "no strace"

# looks OPTION...: leaves in LOOKS how often the loop has looked during some writes.
looks() {
    local i tracer
    start -o transport=plain "$@"
    strace -p "$(serving_process)" -e trace=poll,ppoll -o "$WORK/calls" 2>"$WORK/tracer" &
    tracer=$!
    until grep -qs attached "$WORK/tracer"; do
        kill -0 $tracer 2>/dev/null || skip "the daemon may not be traced here"
        sleep 0.05
    done
    for ((i = 0; i < 1000; i++)); do echo "$i"; done >>"$MNT/t"
    kill $tracer
    wait $tracer
    LOOKS=$(grep -c 'poll(' "$WORK/calls")
    rm "$WORK/tracer"
}

looks -o no_busy_poll
expect "looks, switched off" 0 "$LOOKS"
expect "switched off" "busy_poll=no" "$(grep '^busy_poll=' "$MNT/.walrus/options")"
stop

looks
[ "$LOOKS" -gt 0 ] || fail "the loop never looks"
expect "switched on" "busy_poll=yes" "$(grep '^busy_poll=' "$MNT/.walrus/options")"
holds_in_time grep -q '^State:.S' "/proc/$(serving_process)/status" || fail "the loop never sleeps"
finish
