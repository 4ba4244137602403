#!/bin/bash
# A backup goes on across `walrus restart`, although the log frees entries meanwhile. --verify mends the copy.
# shellcheck disable=SC2119,SC2153,SC2317 # lib.sh sets WALRUS and calls functions by name
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
command -v jq >/dev/null || skip "no jq"
setup
start -o transport=plain
cd "$WORK" || exit 99
seq 200000 >>"$MNT/t"

# A backup holds its point before it opens the destination, and there it waits for this lock.
mkdir copy
exec 5<copy && flock 5
"$WALRUS" -D "$DATA" backup copy >/dev/null 2>said 5<&- &
backup=$!
# It gives up after one second, so this wait starts no process and does not sleep.
until [ -e copy/lock ] || ! kill -0 "$backup"; do :; done
freeze "$backup"
exec 5<&-
"$WALRUS" restart "$MNT" 2>/dev/null || fail "restart"
"$WALRUS" -D "$DATA" trim t 100000 >/dev/null || fail "trim"
echo 200001 >>"$MNT/t"
kill -CONT "$backup"
wait "$backup"
expect "exit code and message of the backup" "0 " "$? $(cat said)"
same "the backup" <(seq 100001 200001) <("$WALRUS" -D copy cat t)
stop

# The damage must hit the text of an entry, so this step has a log of plain blocks.
rm -r "$DATA" copy
start -o compress=off
seq 100001 200001 >>"$MNT/t"
"$WALRUS" -D "$DATA" backup copy >/dev/null || fail "backup"
segment=copy/segment-0000000000000001
printf XXXXXX | dd of="$segment" bs=1 conv=notrunc status=none seek="$(grep -abo -m 1 150000 "$segment" | head -n 1 | cut -d : -f 1)"
refused damaged "$WALRUS" -D copy check
"$WALRUS" -D "$DATA" backup --verify --json copy >report.json || fail "backup --verify"
expect "the report" true "$(jq '.verified_entries == 100001 and .repaired_bytes > 0' report.json)"
same "the mended backup" <(seq 100001 200001) <("$WALRUS" -D copy cat t)

finish
