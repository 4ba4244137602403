#!/bin/bash
# walrus backup refuses a destination inside a mount or inside the log that it copies, and creates nothing there.
# It does not write through the hard links of a destination.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
start -o sync=none
echo entry >>"$MNT/t"
ln -s "$DATA" "$WORK/link"

refused "inside a walrus mount" "$WALRUS" -D "$DATA" backup "$MNT/copy"
refused "inside a walrus mount" "$WALRUS" -D "$DATA" backup "$MNT"
expect "names in the mount" t "$(ls "$MNT")"
refused "inside the log" "$WALRUS" -D "$DATA" backup "$DATA/copy"
refused "inside the log" "$WALRUS" -D "$DATA/" backup "$WORK/link/copy/"
[ ! -e "$DATA/copy" ] || fail "the refused destination was created"

"$WALRUS" -D "$DATA" backup "$DATA-copy" >/dev/null || fail "a destination whose name only starts like the log's"
echo entry | "$WALRUS" -D "$WORK/keys" -k one produce t
"$WALRUS" -D "$WORK/keys" -k one backup "$WORK/keys/two" >/dev/null || fail "a destination beside a log with a key"

cp -al "$DATA-copy" "$WORK/yesterday"
before=$(cat "$WORK"/yesterday/* | cksum)
echo later >>"$MNT/t"
"$WALRUS" -D "$DATA" backup "$DATA-copy" >/dev/null || fail "a destination with hard links"
expect "the copy that shared its files" "$before" "$(cat "$WORK"/yesterday/* | cksum)"
expect "the updated backup" "entry later" "$("$WALRUS" -D "$DATA-copy" cat t | xargs)"
stop
finish
