#!/usr/bin/env bash
# A mounted log on btrfs, which needs space even to overwrite and frees only whole extents. The argument names the case.
# shellcheck disable=SC2317 # the cases are called by name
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

# btrfs frees extents only with the commit after their last use.
used_mib() {
    btrfs -q filesystem sync "$DISK" && btrfs -q filesystem sync "$DISK" && df -m --output=used "$DISK" | tail -n 1
}

# The small topics stay plain, and lie between the blocks of the busy one.
packing_shows_in_df() {
    local empty_mib kept_mib round number
    mount_btrfs 300M
    empty_mib=$(used_mib) || exit 99
    yes "$(printf 'GET /index.html %0200d' 0)" | head -c 4M >"$WORK/lines"
    start -o retention=all
    for round in $(seq 8); do
        cat "$WORK/lines" >>"$MNT/busy" || exit 99
        for number in $(seq 13); do echo hello >>"$MNT/small-$round-$number"; done
    done
    "$WALRUS" -D "$MNT" compress || exit 99
    kept_mib=$(($(used_mib) - empty_mib - $(du -sm "$DATA" | cut -f 1)))
    [ "$kept_mib" -lt 8 ] || fail "btrfs still holds $kept_mib MiB more than du shows"
}

"$1" || fail "the case $1 has failed"
finish
