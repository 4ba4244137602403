#!/bin/bash
# docs/man/walrusfs.5.md, row by row, through real tools; ext4 with chattr +a is the oracle where it has something to say.
# semantics.sh common|extra: see semantics_table.py.
. "$(dirname "$0")/../waits.sh"
export WALRUS_RETENTION=all
setup
here=$(cd "$(dirname "$0")" && pwd)
oracle=
cleanup_oracle() {
    [ -n "$oracle" ] && umount -l "$oracle" 2>/dev/null
    cleanup
}
trap cleanup_oracle EXIT
if [ "$(id -u)" = 0 ] && truncate -s 64M "$WORK/ext4" && mkfs.ext4 -q "$WORK/ext4" 2>/dev/null && mkdir "$WORK/oracle" &&
    mount -o loop "$WORK/ext4" "$WORK/oracle" 2>/dev/null; then
    oracle=$WORK/oracle
else
    leave_out "a part needs root, mkfs.ext4 and a loop device"
fi
start
python3 "$here/semantics_table.py" "$here/../../../docs/man/walrusfs.5.md" "$here/../.." "${1:-common}" "$MNT" $oracle || fail "the table"
finish
