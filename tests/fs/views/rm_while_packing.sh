#!/bin/bash
# On a full disk, an append gets the space of a deleted topic, even if the packer is working on that topic.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" -eq 0 ] || skip "needs root, for a small tmpfs"
setup
mkdir "$DATA"
mount -t tmpfs -o size=8m,mode=700 walrus-test "$DATA" || skip "no tmpfs can be mounted"
trap 'umount -l "$DATA"; cleanup' EXIT
start -o compress_delay=1d # the next daemon packs it
seq 100000 >>"$MNT/large"
stop

export SLOW_ZSTD_FILE=$DATA/.packing # the daemon writes nowhere else
LD_PRELOAD=${SLOW_ZSTD_LIBRARY:?} start -o compress_delay=0
eventually test -e "$SLOW_ZSTD_FILE" || exit 99
seq 10000 >"$WORK/lines"
cat /dev/zero >"$DATA/filler" 2>/dev/null
refused "No space left" dd if=/dev/zero of="$MNT/other" bs=1M count=1 oflag=append conv=notrunc,fsync status=none
cat /dev/zero >>"$DATA/filler" 2>/dev/null # a refused append frees what the files have reserved

rm "$MNT/large" || exit 99
cat "$WORK/lines" >>"$MNT/small" || fail "the space of a deleted topic is not available"
crash
finish
