#!/bin/bash
# -o guard as root and as another user, the unit with User=, the mount helper's -N, and walrus restart --all.
# shellcheck disable=SC2317  # trap and eventually call the functions
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
: "${WALRUS:?}" "${MOUNT_HELPER:?}" "${SYSTEMD_UNIT:?}"
[ "$(id -u)" = 0 ] || skip "not root"
if ! chattr +i "$MNT" 2>/dev/null || ! chattr -i "$MNT"; then
    skip "no immutable directories in $WORK"
fi
holder=
leave() {
    [ -z "$holder" ] || kill "$holder"
    cleanup
}
trap leave EXIT

# accepts [PREFIX...]: says whether a file can be created in the bare mount point.
accepts() {
    if "$@" touch "$MNT/lost" 2>/dev/null; then
        rm "$MNT/lost" && echo yes
    else
        echo no
    fi
}

start -o guard
echo one >>"$MNT/t" || fail "append through a guarded mount"
stop
expect "after an unmount" no "$(accepts)"
start -o guard
crash
start -o guard
crash
fusermount3 -u -z "$MNT"
expect "after a dead mount was replaced, and a crash" no "$(accepts)"
start
stop
expect "after a mount without the option" yes "$(accepts)"
start
crash
start -o guard
stop
expect "when the option comes with the replacement of a dead mount" no "$(accepts)"
chattr -i "$MNT"
grep -q '^ExecStart=.* -o guard[, ]' "$SYSTEMD_UNIT" || fail "the unit has no guard"

# Another user cannot make a directory immutable, and takes the write permissions away. The private namespace has a
# /dev/fuse that this user may open.
chmod 755 "$WORK"
mkdir "$WORK/bin" "$WORK/theirs"
cp "$WALRUSFS" "$WALRUS" "$WORK/bin"
chown 65534:65534 "$WORK/theirs"
# Its copies of other tests' mounts would keep their daemons running.
unshare --mount --propagation private sh -c 'umount --all --lazy --no-canonicalize --types fuse.walrusfs; exec sleep 600' &
holder=$!
is_private() { [ "$(readlink "/proc/$holder/ns/mnt")" != "$(readlink /proc/self/ns/mnt)" ] && grep -qx sleep "/proc/$holder/comm"; }
eventually is_private
inside=(nsenter "--mount=/proc/$holder/ns/mnt")
"${inside[@]}" sh <"$(dirname "$0")/../../support/let_users_mount.sh" || skip "cannot prepare a mount namespace"
user=("${inside[@]}" setpriv --reuid 65534 --regid 65534 --clear-groups)
chown 65534 "$MNT"
chmod 775 "$MNT"
for option in guard guard guard=no; do
    "${user[@]}" "$WORK/bin/walrusfs" "$WORK/theirs" "$MNT" -o "config=none,$option" || fail "a user's mount with $option"
    "${user[@]}" "$WORK/bin/walrus" umount "$MNT" || fail "a user's unmount"
    echo "$(accepts "${user[@]}") $(stat -c %a "$MNT")"
done >"$WORK/got"
expect "a user's guard, twice, and none" "no 555 no 555 yes 775" "$(xargs <"$WORK/got")"
chown 0 "$MNT"

# What systemd does with the documented drop-in: NoNewPrivileges is on, so fusermount3 is of no use.
capabilities() { tr '[:upper:]' '[:lower:]' | sed 's/cap_/+/g; s/ /,/g'; }
ambient=$(sed -n 's/^AmbientCapabilities=//p' "$FS_TESTS/../../docs/running.md" | capabilities)
bounding=$(sed -n 's/^CapabilityBoundingSet=//p' "$SYSTEMD_UNIT" | capabilities)
"${user[@]}" --no-new-privs --bounding-set "-all,$bounding" --inh-caps "$ambient" --ambient-caps "$ambient" \
    "$WORK/bin/walrusfs" "$WORK/theirs" "$MNT" -o config=none,guard,allow_other || fail "start as the unit with User="
daemon=$(grep -o '[0-9]*' "$WORK/theirs/lock" | head -n 1)
"${inside[@]}" sh -c "echo two >>'$MNT/t'" || fail "append with User="
expect "the daemon's user" 65534 "$(stat -c %u "$WORK/theirs/catalog")"
expect "the daemon's capabilities" "0000000000000000 0000000000000000" \
    "$(awk '/^Cap(Prm|Amb)/ { print $2 }' "/proc/$daemon/status" | xargs)"
kill "$daemon"
eventually flock --nonblock "$WORK/theirs" true
expect "guarded with User=" no "$(accepts "${inside[@]}")"

for namespace in "$holder" "/proc/$holder/ns/mnt"; do
    (cd "$WORK" && sh "$MOUNT_HELPER" data mnt -N "$namespace" -o config=none) || fail "mount.walrusfs -N $namespace"
    mountpoint -q "$MNT" && fail "-N $namespace mounted in the caller's namespace"
    expect "in the namespace $namespace" one "$("${inside[@]}" cat "$MNT/t")"
    "${inside[@]}" "$WALRUS" umount "$MNT"
done

# What a package upgrade runs. Root cannot look into the user's mount, and its daemon stays that user's.
if "${inside[@]}" grep -q fuse.walrusfs /proc/self/mountinfo; then
    fail "the namespace still has a mount"
    finish
fi
mkdir "$WORK/second" && chown 65534 "$WORK/second"
"${inside[@]}" "$WALRUSFS" "$DATA" "$MNT" -o config=none,transport=plain
"${user[@]}" "$WORK/bin/walrusfs" "$WORK/theirs" "$WORK/second" -o config=none,transport=plain
"${inside[@]}" "$WALRUS" restart --all 2>"$WORK/message" || fail "restart --all: $(cat "$WORK/message")"
expect "restarted mounts" 2 "$(grep -c restarted "$WORK/message")"
expect "the successor's user" 65534 "$(awk '/^Uid/ { print $2 }' "/proc/$(grep -o '[0-9]*' "$WORK/theirs/lock" | head -n 1)/status")"
"${inside[@]}" "$WALRUS" umount "$MNT"
"${user[@]}" "$WORK/bin/walrus" umount "$WORK/second"
finish
