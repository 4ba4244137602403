#!/usr/bin/env bash
# btrfs needs space even to overwrite. A log on it is consumed and trimmed while another program keeps the disk full.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"

[ "$(id -u)" = 0 ] || skip "needs root, for a loop device"
command -v mkfs.btrfs >/dev/null || skip "needs btrfs-progs"
setup
DISK=$WORK/disk
DATA=$DISK/data
truncate -s 128M "$WORK/image" && mkfs.btrfs -q "$WORK/image" >/dev/null && mkdir "$DISK" || exit 99
mount -o loop "$WORK/image" "$DISK" || skip "cannot mount btrfs"
trap 'umount -l "$DISK"; cleanup' EXIT

fill() {
    local size
    for size in "$@"; do
        dd if=/dev/zero bs="$size" status=none >>"$DISK/filler" 2>/dev/null
        sync -f "$DISK"
    done
}

seq 99 | "$WALRUS" -D "$DISK/alone" produce jobs || exit 99
"$WALRUS" -D "$DISK/alone" consume -n 1 jobs >/dev/null || exit 99
start -o compress=off
seq 99 >>"$MNT/jobs"
expect "the first job" 1 "$("$WALRUS" -D "$MNT" consume -n 1 jobs)"
yes "$(printf %01023d 0)" | head -n 4096 >>"$MNT/noise"
sync "$MNT/noise" || exit 99
cp --reflink=always "$DATA/cursors" "$DISK/clone" || fail "a log that has never met a full disk cannot be cloned"
fill 1M 4K 4K 4K

# These are more overwrites than the ballast could pay for one by one.
for job in $(seq 2 40); do
    expect "the next job on the full disk" "$job" "$("$WALRUS" -D "$MNT" consume -n 1 jobs 2>&1)"
    fill 4K
done
crash
fusermount3 -u -z "$MNT"
start
expect "the next job after a kill" 41 "$("$WALRUS" -D "$MNT" consume -n 1 jobs 2>&1)"
fill 4K
stop
fill 4K
expect "the next job without a daemon" 42 "$("$WALRUS" -D "$DATA" consume -n 1 jobs 2>&1)"
for job in $(seq 2 20); do
    fill 4K 4K
    expect "a job of a log that has never had a daemon" "$job" "$("$WALRUS" -D "$DISK/alone" consume -n 1 jobs 2>&1)"
done
[[ $(lsattr "$DISK/alone/cursors" | cut -d ' ' -f 1) == *C* ]] || fail "a command without a daemon keeps copying on write"
fill 4K
"$WALRUS" -D "$DATA" trim noise end || fail "trim on the full disk"
sync -f "$DISK"
"$WALRUS" -D "$DATA" produce noise <<<again || fail "the append after the trim"
"$WALRUS" -D "$DATA" check >/dev/null || fail "the check"
finish
