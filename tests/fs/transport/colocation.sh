#!/bin/bash
# A lone, busy writer is served by a thread with SCHED_IDLE, and when he has ended no thread has it: the daemon, which may not
# give it up, has the mounter take it away. The rules: test_colocation.c.
. "$(dirname "$0")/../lib.sh"
setup

start -o no_colocation
expect "switched off" "colocation=no" "$(grep '^colocation=' "$MNT/.walrus/options")"
stop

start
if ! chrt --idle 0 chrt --other 0 true 2>/dev/null; then
    expect "without the right" "colocation=no" "$(grep '^colocation=' "$MNT/.walrus/options")"
    skip "no colocation here: leaving SCHED_IDLE needs CAP_SYS_NICE"
fi
expect "with the right" "colocation=yes" "$(grep '^colocation=' "$MNT/.walrus/options")"
idle_seconds() { awk -v hz="$(getconf CLK_TCK)" 'NR == 1 { print int(($5 + $6) / hz) }' /proc/stat; }

# with_idle_cpu WHAT COMMAND...: where it fails while all CPUs were busy, nothing was to be lent, and that is no finding.
with_idle_cpu() {
    local idle_before began=$SECONDS
    idle_before=$(idle_seconds)
    "${@:2}"
    case $? in
    0) ;;
    124) (($(idle_seconds) - idle_before >= (SECONDS - began) / 2)) && fail "$1" || BUSY=yes ;;
    *) fail "$1" ;;
    esac
}

BUSY=no
with_idle_cpu "a lone writer" python3 - "$(serving_process)" "$MNT/t" "$PATIENCE" <<'PY'
import os, sys, time
daemon, topic, patience = sys.argv[1:]

def idle_threads():
    def is_idle(thread):
        try:
            return os.sched_getscheduler(int(thread)) == os.SCHED_IDLE
        except ProcessLookupError:
            return False
    return sum(map(is_idle, os.listdir(f'/proc/{daemon}/task')))

def until(seconds, condition, step):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if condition():
            return True
        step()
    return False

file = os.open(topic, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
if not until(10, idle_threads, lambda: [os.write(file, b'line\n') for _ in range(100)]):
    sys.exit(124)  # as timeout(1) does
if not until(int(patience), lambda: not idle_threads() and os.sched_getaffinity(int(daemon)) == os.sched_getaffinity(0), lambda: time.sleep(0.01)):
    sys.exit('a thread keeps SCHED_IDLE, or stays pinned')
PY

# A mounter that does not answer ends it, and does not keep the log from being closed.
mounter=$(pgrep -P "$(serving_process)" -x walrus-mounter)
kill -STOP "$mounter"
[ $BUSY = yes ] || with_idle_cpu "a mounter that was stopped is not noticed" timeout 30 sh -c \
    'until grep -qx colocation=no "$0/.walrus/options"; do yes | dd of="$0/t" bs=2 count=2000 oflag=append conv=notrunc status=none; done' "$MNT"
unmount
timeout "$PATIENCE" flock "$DATA/lock" true || fail "the log stays open"
kill -CONT "$mounter"
wait "$DAEMON"
expect "exit code of the daemon" 0 $?
DAEMON=
[ $BUSY = no ] || [ "$FAILURES" -gt 0 ] || skip "no CPU is idle here"
finish
