#!/usr/bin/env bash
# A mounted log on btrfs, which needs space even to overwrite and frees only whole extents. The argument names the case.
# shellcheck disable=SC2317,SC2119 # the cases are called by name, and start needs no options
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"

[ "$(id -u)" = 0 ] || skip "needs root, for a loop device"
command -v mkfs.btrfs >/dev/null || skip "needs btrfs-progs"
setup
DISK=$WORK/disk
DATA=$DISK/data

mount_btrfs() {
    truncate -s "$1" "$WORK/image" && mkfs.btrfs -q "$WORK/image" >/dev/null && mkdir "$DISK" || exit 99
    mount -o loop "$WORK/image" "$DISK" || skip "cannot mount btrfs"
    trap 'umount -l "$DISK"; cleanup' EXIT
}

full_disk() {
    local size
    mount_btrfs 128M
    start
    seq 9 >>"$MNT/jobs"
    expect "the first job" 1 "$("$WALRUS" -D "$MNT" consume -n 1 jobs)"
    # Packing cannot shrink these bytes, so it frees no space in the meantime.
    python3 -c 'import random, sys; sys.stdout.buffer.write(random.Random(1).randbytes(4 << 20))' |
        tr '\n' ' ' >>"$MNT/noise" || exit 99
    sync "$MNT/noise" && touch "$DISK/filler" && [ "$FAILURES" = 0 ] || exit 99
    for size in 1M 4K 4K 4K; do
        dd if=/dev/zero bs="$size" status=none >>"$DISK/filler" 2>/dev/null
        sync -f "$DISK"
    done
    expect "the next job on the full disk" 2 "$("$WALRUS" -D "$MNT" consume -n 1 jobs 2>&1)"
    "$WALRUS" -D "$MNT" trim noise end
    expect "exit code of a trim on the full disk" 0 $?
    rm "$DISK/filler"
    sync -f "$DISK"
}

"$1" || fail "the case $1 has failed"
finish
