#!/bin/bash
# An unmount succeeds when no program uses the mount, also while the daemon raises an inotify event.
# shellcheck disable=SC2317 # eventually calls the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
command -v strace >/dev/null || skip "no strace"
command -v inotifywait >/dev/null || skip "no inotifywait"
setup
start -o transport=plain
: >>"$MNT/t"

# A watch does not keep a mount busy.
inotifywait --monitor --event modify "$MNT/t" >/dev/null 2>"$WORK/watcher" &
watcher=$!
eventually grep -q established "$WORK/watcher"

# strace holds the daemon's helper at the start of the call that raises the event.
strace -p "$(pgrep -P "$DAEMON" -x walrus-notify)" -e trace=utimensat -e inject=utimensat:delay_enter=600s \
    -o "$WORK/calls" 2>"$WORK/tracer" &
tracer=$!
has_attached_or_exited() { grep -q attached "$WORK/tracer" || ! kill -0 "$tracer"; }
eventually has_attached_or_exited
if ! grep -q 'Process .* attached' "$WORK/tracer"; then
    kill "$watcher"
    skip "the daemon may not be traced here"
fi
echo one | "${WALRUS:?}" -D "$DATA" produce t
eventually grep -q utimensat "$WORK/calls"

LC_ALL=C fusermount3 -u "$MNT" || fail "an unmount during an inotify event"
kill -KILL "$tracer" "$watcher"
wait "$tracer" "$watcher" 2>/dev/null
if ! grep -q " $MNT " /proc/self/mountinfo; then
    wait "$DAEMON" || fail "exit code of the daemon: $?"
    DAEMON=
fi
finish
