#!/bin/bash
# A negative count of free blocks means that the disk is full. It must not be shown as a huge amount.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}" "${NEGATIVE_SPACE_LIBRARY:?}"
command -v jq >/dev/null || skip "no jq"
setup
LD_PRELOAD=$NEGATIVE_SPACE_LIBRARY start -o config=none
expect "the free and the available blocks" "0 0" "$(stat -f -c '%f %a' "$MNT")"
expect "walrus stat" 0 "$("$WALRUS" -D "$DATA" stat --json | jq .disk_free_bytes)"
stop
finish
