#!/bin/bash
# The daemon uses no file through its own mount, where it would wait for itself.
# shellcheck disable=SC2317 # eventually calls the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
REASON="the path leads into the daemon's own mount"

daemon_pid() { grep -o '[0-9]*' data/lock | head -n 1; }

# A daemon that took the path would hang, so a failure ends it.
expect_refusal() {
    "$WALRUSFS" data mnt -o "config=none,log_file=$WORK/$1" 2>said
    local code=$?
    [ $code != 0 ] || { kill -KILL "$(daemon_pid)"; fail "log_file=$1 was accepted"; exit 1; }
    expect "exit code for $1" 64 $code
    grep -q "$REASON" said || fail "the reason for $1: $(<said)"
    expect "files below the mount point after $1" "" "$(ls -A mnt)"
}

# expect_reload_refusal WHAT
expect_reload_refusal() {
    : >outside.log
    kill -HUP "$(daemon_pid)"
    eventually grep -q "cannot reopen the log file.*$REASON" outside.log
    expect "topics after a reload with $1" t "$(ls mnt)"
}

mkdir mnt-logs other
ln -s mnt directory-link
ln -s ../directory-link/new other/dangling-link
ln -s "$WORK/other/dangling-link" absolute-link
for path in mnt/log directory-link/log other/dangling-link absolute-link other/..//./mnt/log mnt/../log; do
    expect_refusal "$path"
done

"$WALRUSFS" data mnt -o "config=none,log_file=$WORK/mnt-logs/log" || fail "a directory with a similar name"
"$WALRUS" umount mnt || fail "umount"

ln -s outside.log log
"$WALRUSFS" data mnt -o "config=none,transport=plain,log_file=$WORK/log" || fail "a link to a file outside"
echo entry >>mnt/t
ln -sf mnt/log log
expect_reload_refusal "a link that has changed"
refused "$REASON" "$WALRUS" restart mnt
if is_root || leave_out "a bind mount needs root"; then
    mount --bind mnt other
    ln -sf other/log log
    expect_reload_refusal "a bind mount"
    umount other
fi
"$WALRUS" umount mnt || fail "umount"

# The path of the configuration file changes, and then leads into the mount.
echo "nonblock = peek" >conf
start -o "config=$WORK/conf,transport=plain"
echo "nonblock = off" >>mnt/conf
ln -sf mnt/conf conf
kill -HUP "$DAEMON"
eventually grep -q "cannot reload .*$REASON" mnt/.walrus/errors
refused "$REASON" "$WALRUS" restart mnt
grep -qx nonblock=peek mnt/.walrus/options || fail "a topic was taken for the configuration"
cd / || exit 99
finish
