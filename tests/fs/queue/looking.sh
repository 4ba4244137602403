#!/bin/bash
# A read with O_NONBLOCK consumes, but not through a cursor that workers have used.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2119 # start has no options here
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start

look() { dd if="$MNT/$1" iflag=nonblock status=none; }
walrus() { "$WALRUS" -D "$DATA" "$@"; }

for topic in command file idle printed grouped; do
    if [ $topic = idle ]; then : >>"$MNT/idle"; else seq 3 >>"$MNT/$topic"; fi
done
walrus consume -n 1 command -- true
{ read -r _ && echo ack >&0; } <>"$MNT/.work/file"
walrus consume idle -- true
seq 2 3 >>"$MNT/idle"
walrus consume -n 1 printed >/dev/null
walrus group create others >/dev/null
walrus consume -g others grouped -- true
walrus topic create rotated >/dev/null
walrus consume rotated -- true
mv "$MNT/rotated" "$MNT/rotated.1"
seq 2 3 >>"$MNT/rotated"

are_kept() {
    for topic in command file idle rotated; do
        refused "Device or resource busy" look $topic
        expect "jobs of $topic $1" "2 3" "$(xargs <"$MNT/.peek/$topic")"
    done
}
are_kept "at first"
grep -q "EBUSY.*would take jobs from the workers" "$MNT/.walrus/errors" || fail "no reason"
crash
start
are_kept "after a crash"
expect "after a plain reader" "2 3" "$(look printed | xargs)"
expect "beside the workers of another group" "1 2 3" "$(look grouped | xargs)"
expect ".drain" "2 3" "$(xargs <"$MNT/.drain/command")"

eventually walrus cursor rm file
stop
start
expect "after the cursor was deleted" "1 2 3" "$(look file | xargs)"
finish
