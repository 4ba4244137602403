#!/bin/bash
# An unmount succeeds when no program uses the mount, also while the daemon raises an inotify event.
# shellcheck disable=SC2317 # eventually calls the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
command -v strace >/dev/null || skip "no strace"
command -v inotifywait >/dev/null || skip "no inotifywait"
# The test mounts over /dev/fuse, which no other process must see.
if is_root && [ -z "${IS_IN_NAMESPACE-}" ] && unshare --mount true; then
    IS_IN_NAMESPACE=1 exec unshare --mount --propagation private bash "$0"
fi
setup
AS=()

daemon_pid() { grep -o '[0-9]*' "$DATA/lock" | head -n 1; }
has_attached_or_exited() { grep -q attached "$WORK/tracer" || ! kill -0 "$tracer"; }
append() { echo entry | "${AS[@]}" "$WALRUS" -D "$DATA" produce t; }

# As fuser(1) looks for the users of a mount.
holds_no_file() { ! stat -L -c %d "/proc/$1/fd/"* | grep -qx "$(stat -c %d "$MNT")"; }

# A watch does not keep a mount busy.
watch_topic() {
    : >"$WORK/watcher"
    "${AS[@]}" inotifywait --monitor --event modify "$MNT/t" >"$WORK/events" 2>"$WORK/watcher" &
    watcher=$!
    eventually grep -q established "$WORK/watcher"
    append
    eventually grep -q MODIFY "$WORK/events"
}

# strace holds the daemon's helper at the start of the call that raises the event.
unmount_during_event() {
    local daemon helper
    daemon=$(daemon_pid)
    helper=$(pgrep -P "$daemon" -x walrus-notify)
    append
    watch_topic
    [ ${#AS[@]} != 0 ] || eventually holds_no_file "$helper"
    : >"$WORK/calls" 2>"$WORK/tracer"
    strace -f -p "$helper" -e trace=utimensat -e inject=utimensat:delay_enter=600s \
        -o "$WORK/calls" 2>"$WORK/tracer" &
    tracer=$!
    eventually has_attached_or_exited
    if ! grep -q 'Process .* attached' "$WORK/tracer"; then
        kill "$watcher"
        skip "the daemon may not be traced here"
    fi
    append
    eventually grep -q utimensat "$WORK/calls"
    unmount || fail "$1"
    kill -KILL "$tracer" "$watcher"
    wait "$tracer" "$watcher" 2>/dev/null
    eventually process_has_exited "$daemon"
}

can_clone() { "${AS[@]}" unshare --mount true 2>/dev/null || "${AS[@]}" unshare --user --map-root-user --mount true; }
can_clone || skip "needs root or user namespaces"

"$WALRUSFS" "$DATA" "$MNT" -o config=none,transport=plain
unmount_during_event "the first daemon"

"$WALRUSFS" "$DATA" "$MNT" -o config=none,transport=plain
"$WALRUS" restart "$MNT" >/dev/null || fail "restart"
unmount_during_event "a successor"

# The first process stays in the foreground for its successor, but its helper must not keep the file system.
start -o config=none,transport=plain
"$WALRUS" restart "$MNT" >/dev/null || fail "restart in the foreground"
unmount
eventually process_has_exited "$DAEMON" && wait "$DAEMON"
DAEMON=

if [ -n "${IS_IN_NAMESPACE-}" ] || leave_out "remounting and another user need root"; then
    "$WALRUSFS" "$DATA" "$MNT" -o config=none,transport=plain,ro
    "$WALRUSFS" "$DATA" "$MNT" -o remount,rw || fail "remount"
    eventually append
    unmount_during_event "a mount that was read-only at first"

    # The helper is slow to let go, so the kernel still has the file system when the daemon is told to stop.
    mount -t tmpfs walrus-test "$MNT"
    start -o transport=plain
    helper=$(pgrep -P "$(serving_process)" -x walrus-notify)
    freeze "$helper"
    unmount
    kill -TERM "$DAEMON"
    wait "$DAEMON" || fail "exit code of the daemon: $?"
    DAEMON=
    kill -CONT "$helper"
    umount "$MNT" || fail "the daemon has unmounted the file system below its own"

    # The user may not be able to reach the build directory.
    chmod 755 "$WORK"
    cp "$WALRUSFS" "$WALRUS" "$WORK"
    WALRUSFS=$WORK/walrusfs WALRUS=$WORK/walrus
    DATA=$WORK/theirs
    mkdir -m 700 "$DATA"
    chown 65534:65534 "$DATA" "$MNT"
    AS=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    if can_clone || leave_out "another user needs user namespaces"; then
        mkdir "$WORK/dev"
        mount -t tmpfs none "$WORK/dev" && mknod -m 666 "$WORK/dev/fuse" c 10 229 && mount --bind "$WORK/dev/fuse" /dev/fuse
        umount "$WORK/dev"
        "${AS[@]}" "$WALRUSFS" "$DATA" "$MNT" -o config=none,transport=plain || fail "a user's mount"
        unmount_during_event "a user's mount"
    fi
fi
finish
