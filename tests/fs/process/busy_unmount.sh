#!/bin/bash
# An unmount fails while any process is inside the mount. So walrus keeps out of it, and `walrus umount` tries again.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup

# replace_killed [OPTION...]: sets REQUESTS to the number that the mounter of a killed daemon sends to the next mount.
replace_killed() {
    local mounter
    start "$@"
    mounter=$(pgrep -P "$(serving_process)" -x walrus-mounter) || fail "no mounter"
    kill -STOP "$mounter"
    crash
    : >"$WORK/stderr"
    start -d
    kill -CONT "$mounter"
    eventually process_has_exited "$mounter"
    stat -f "$MNT" >/dev/null
    grep -q 'opcode: STATFS .*pid: ' "$WORK/stderr" || fail "-d does not show the requests"
    REQUESTS=$(grep -c "opcode: .*pid: $mounter\$" "$WORK/stderr")
    stop
}

replace_killed
expect "requests of the old mounter" 0 "$REQUESTS"
if is_root || leave_out "auto_unmount needs root"; then
    replace_killed -o auto_unmount
    expect "requests of the old mounter with auto_unmount" 1 "$REQUESTS"
fi

# This fusermount3 has a file of the mount open during its first call.
mkdir "$WORK/bin"
cat >"$WORK/bin/fusermount3" <<SCRIPT
#!/bin/sh
[ -e "$WORK/called" ] || { : >"$WORK/called" && exec 3<"$MNT"; }
exec "$(command -v fusermount3)" "\$@"
SCRIPT
chmod +x "$WORK/bin/fusermount3"
start
if PATH=$WORK/bin:$PATH "$WALRUS" umount "$MNT" 2>"$WORK/message"; then
    wait "$DAEMON"
    DAEMON=
fi
[ -e "$WORK/called" ] || fail "walrus umount did not run fusermount3"
expect "the messages of walrus umount" "" "$(cat "$WORK/message")"
expect "the daemon after walrus umount" "" "$DAEMON"
finish
