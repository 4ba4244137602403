#!/bin/bash
# No process of a daemon in the background keeps a descriptor of its caller, unless an option names it.
# shellcheck disable=SC2317 # eventually calls the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99

daemon_pid() { grep -o '[0-9]*' data/lock | head -n 1; }
is_free() { flock --nonblock "$1" true; }

# with_locks COMMAND...: runs it as a cron job does, with one lock on a low descriptor and one on a high one.
with_locks() {
    (exec 3>low.lock 200>high.lock && flock 3 && flock 200 && exec "$@") || fail "$*"
}

expect_free() {
    is_free low.lock || fail "$1: the lock on descriptor 3 is held"
    is_free high.lock || fail "$1: the lock on descriptor 200 is held"
}

end_daemon() {
    local daemon
    daemon=$(daemon_pid)
    kill "$daemon"
    eventually process_has_exited "$daemon"
}

with_locks "$WALRUSFS" data mnt -o "config=none,transport=plain,revive,log_file=$WORK/log"
expect_free "a mount with all its helpers"
"$WALRUS" restart mnt >/dev/null || fail "restart"
echo entry >>mnt/t || fail "an append after the restart"
"$WALRUS" umount mnt || fail "umount"

with_locks "$WALRUSFS" --no-mount data -o config=none
expect_free "a daemon without a mount"
end_daemon

# The process that guards the directory exits by itself, a moment after the mount.
"$WALRUSFS" data mnt -o config=none,revive=no
daemon=$(daemon_pid)
kill -KILL "$daemon"
eventually process_has_exited "$daemon"
with_locks "$WALRUSFS" data mnt -o config=none
eventually is_free low.lock
eventually is_free high.lock
"$WALRUS" umount mnt || fail "umount"

echo "nonblock = peek" >conf
with_locks "$WALRUSFS" data mnt -o config=/dev/fd/20 20<conf
expect_free "a configuration on descriptor 20, beside descriptor 200"
echo "nonblock = off" >conf
kill -HUP "$(daemon_pid)"
eventually grep -qx nonblock=off mnt/.walrus/options
"$WALRUS" umount mnt || fail "umount"

exec 5>job.lock
flock 5
start -o config=none
exec 5>&-
! is_free job.lock || fail "a daemon in the foreground has given up the lock of its job"
cd / || exit 99
finish
