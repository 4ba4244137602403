#!/bin/bash
# A fast strict reader shares its syncs. A kill of the daemon neither loses nor repeats an entry.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
settings="revive=no,retention=all,transport=${WALRUS_TEST_TRANSPORT:-plain}"
start -o "$settings"
seq 30000 >>"$MNT/t"

# read_and_kill COUNT: the kill comes at once, before the daemon can notice a pause.
read_and_kill() {
    python3 -c '
import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
lines = [os.read(fd, 4096) for _ in range(int(sys.argv[2]))]
os.kill(int(sys.argv[3]), 9)
os.write(1, b"".join(lines))' "$MNT/.drain/t" "$1" "$(serving_process)" >>"$WORK/got"
    crash 2>/dev/null
}

read_and_kill 3000
case $(stat -f -c %T "$DATA") in
ext2/ext3 | xfs | btrfs | f2fs | tmpfs) [[ -e $DATA/.positions ]] || fail "the reader has reserved nothing" ;;
*) leave_out "a part needs TMPDIR on ext4, XFS, Btrfs, F2FS or tmpfs" ;;
esac
expect "the cursor of the closed log" 3000 "$("$WALRUS" -D "$DATA" cursor get t)"
"$WALRUS" -D "$DATA" check >/dev/null || fail "the check after a kill"
start -o "$settings"
read_and_kill 777
start -o "$settings"

# Readers that stop early leave the rest to the next one, while another file keeps the cursor open.
exec 5<"$MNT/.drain/t"
{
    sed 2000q "$MNT/.drain/t"
    head -n 1 "$MNT/.drain/t"
    sed 5q "$MNT/.drain/t"
} >>"$WORK/got"
expect "the cursor" 5783 "$(<"$MNT/.cursor/t")"
expect "the lag" "group.default.lag 24217" "$(grep 'default.lag ' "$MNT/.stat/t")"
exec 5<&-
sed -n p "$MNT/.drain/t" >>"$WORK/got"
same "the entries" <(seq 30000) "$WORK/got"
stop
[[ ! -e $DATA/.positions ]] || fail "a closed log has a position file"

# cat reserves too. Its first lines are too few for that, and it gets the others in batches.
start -o "$settings"
seq -f %04999.0f 3000 >>"$MNT/long"
cat "$MNT/.drain/long" >"$WORK/got"
same "the entries of cat" <(seq -f %04999.0f 3000) "$WORK/got"
case $(stat -f -c %T "$DATA") in
ext2/ext3 | xfs | btrfs | f2fs | tmpfs) [[ -e $DATA/.positions ]] || fail "cat has reserved nothing" ;;
esac
stop
[[ ! -e $DATA/.positions ]] || fail "a closed log has a position file"
finish
