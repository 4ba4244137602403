#!/bin/bash
# While a dead mount is replaced, no path lookup reaches the directory below it, and no other mount is left behind.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" -eq 0 ] || skip "needs root, to mount beneath a mount"
has_linux 6.5 || skip "needs Linux 6.5, to mount beneath a mount"
setup

mounts_there() { awk -v place="$MNT" '$5 == place { $1 = $2 = $3 = ""; sub(/ (shared|master):[0-9]+/, ""); print }' /proc/self/mountinfo; }

: >"$MNT/.below"
start -o sync=none
echo kept >>"$MNT/topic"
first=$(mounts_there)
(
    while [ ! -e "$WORK/enough" ]; do
        [ -e "$MNT/.below" ] && : >"$WORK/uncovered"
    done
) &
watcher=$!
for _ in {1..20}; do
    crash
    start -o sync=none
done
: >"$WORK/enough"
wait "$watcher"
[ -e "$WORK/uncovered" ] && fail "the directory below the mount was visible"
expect "the mounts on the mount point" "$first" "$(mounts_there)"
expect "the topic" kept "$(cat "$MNT/topic")"
stop
expect "the mounts after the unmount" "" "$(mounts_there)"
finish
