#!/usr/bin/env bash
# btrfs frees only whole extents. What packing or a trim frees must show in df, although small blocks stay in between.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../fs/lib.sh"

[ "$(id -u)" = 0 ] || skip "needs root, for a loop device"
command -v mkfs.btrfs >/dev/null || skip "needs btrfs-progs"
setup
DISK=$WORK/disk
DATA=$DISK/data
truncate -s 300M "$WORK/image" && mkfs.btrfs -q "$WORK/image" >/dev/null && mkdir "$DISK" || exit 99
mount -o loop "$WORK/image" "$DISK" || skip "cannot mount btrfs"
trap 'umount -l "$DISK"; cleanup' EXIT

# An extent is free only with the commit after its last use.
used_mib() {
    btrfs -q filesystem sync "$DISK" && btrfs -q filesystem sync "$DISK" && df -m --output=used "$DISK" | tail -n 1
}

# Thirteen small topics in each round make sure that one shares the file of the busy topic.
append_rounds() {
    local round number
    for round in $(seq 8); do
        cat "$WORK/lines" >>"$MNT/busy" || exit 99
        for number in $(seq 13); do echo hello >>"$MNT/$1-$round-$number"; done
    done
    sync -f "$MNT" && sync -f "$DISK"
}

# The last block of the busy topic may stay. The ballast holds its space on purpose.
is_nearly_empty() {
    [ $(($(used_mib) - empty_mib - $(cat "$DATA"/.ballast* | wc -c) / 1048576)) -lt 8 ]
}

empty_mib=$(used_mib) || exit 99
yes "$(printf 'GET /index.html %0200d' 0)" | head -c 4M >"$WORK/lines"
start -o retention=all,compress_delay=1d

append_rounds packed
"$WALRUS" -D "$MNT" compress || fail "compress"
is_nearly_empty || fail "btrfs still holds $(($(used_mib) - empty_mib)) MiB after packing"

append_rounds trimmed
"$WALRUS" -D "$MNT" trim busy end || fail "trim"
eventually is_nearly_empty
finish
