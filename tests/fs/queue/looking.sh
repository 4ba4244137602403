#!/bin/bash
# A read with O_NONBLOCK consumes, but not through a cursor that workers have used. No worker skips or repeats jobs in silence.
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

# The first worker after such reads is refused until the user has moved the cursor, back or to where it is.
work() { walrus consume "$@" -- echo {} | xargs; }
open_work() { : <>"$MNT/.work/$1"; }
for topic in back on; do
    seq 2 >>"$MNT/$topic"
    look $topic >/dev/null
    seq 3 4 >>"$MNT/$topic"
    look $topic >/dev/null
    echo 5 >>"$MNT/$topic"
done
seq 2 >>"$MNT/removed"
look removed >/dev/null
eventually walrus cursor rm removed
expect "after the reader's cursor was deleted" "1 2" "$(work removed)"
crash
start
for topic in back on; do
    refused "dd has consumed jobs" walrus consume $topic -- true
    refused "cursor set $topic 0 " walrus consume $topic -- true
    refused "to go on without them, set it to 4" walrus consume -g default $topic -- true
    refused "dd has consumed jobs" walrus consume --ack=manual $topic </dev/null
    refused "Device or resource busy" open_work $topic
done
walrus cursor set back 0
crash
start
expect "after going back" "1 2 3 4 5" "$(work back)"
echo 4 >"$MNT/.cursor/on"
expect "after going on" 5 "$(work on)"

# A worker that names no group is refused if the topic's workers all have one. Readers do not count.
walrus group create --reader shipper
walrus group create more
walrus topic create --partitions 2 parts
for topic in mail read parts/1; do seq 2 >>"$MNT/$topic"; done
walrus consume -g shipper mail read >/dev/null
walrus consume -g others mail parts/1 -- true
walrus consume -g more mail -- true
for words in "'others'" "'more'" "-g default"; do refused "$words" walrus consume mail -- true; done
refused "-g default" walrus consume --ack=manual mail </dev/null
refused "are in 'others', so" walrus consume parts -- true
refused "Device or resource busy" open_work mail
refused "Device or resource busy" open_work parts/0
grep -q "EBUSY.*'others'.*@default" "$MNT/.walrus/errors" || fail "no reason for the worker"
open_work @default/mail || fail "a worker that names the default group"
expect "beside a reader" "1 2" "$(work read)"
expect "with -g default" 1 "$(work -g default -n 1 mail)"
expect "once that group has a cursor" 2 "$(work mail)"
finish
