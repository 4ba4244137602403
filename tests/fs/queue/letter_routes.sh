#!/bin/bash
# Dead letters wait for their redrive, and go back to the right topic after it has grown or was renamed.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
start -o undo=0
export WALRUS_DATA_DIR=$DATA

# fail_jobs TOPIC DEAD_LETTER_TOPIC [OPTION...]
fail_jobs() { yes fail | "$WALRUS" consume --ack=manual --dead-letter "$2" "$1" "${@:3}" >/dev/null 2>&1; }
count_jobs() { "$WALRUS" job ls --json "$@" 2>/dev/null | wc -l; }
# redrive ARGUMENT...: prints the exit code. The messages go to $WORK/said.
redrive() {
    "$WALRUS" job redrive "$@" >"$WORK/said" 2>&1
    echo $?
}
said() { grep -q -e "$1" "$WORK/said" || fail "'$1' is missing in: $(<"$WORK/said")"; }
# places TOPIC [OPTION...]: prints PARTITION:PAYLOAD for each job.
places() { "$WALRUS" job ls --json "$@" | sed 's/.*"start":"\(.*\)","partition":\([0-9]*\).*/\2:\1/' | xargs; }
syncs() { awk '$1 == "walrus_syncs_total" { print $2 }' "$MNT/.walrus/metrics"; }
# shellcheck disable=SC2317 # called by `eventually`
has_lost_entries() { grep -q '^first_sequence [1-9]' "$MNT/.stat/$1"; }

# ---- A group reads the letters to notify somebody. Its next topic shows when retention has run.
"$WALRUS" group create alert
yes "$(printf %030000d 0)" | head -n 10 | tee -a "$MNT/large" >"$WORK/entries"
fail_jobs large watched
same "the letters" "$WORK/entries" <(cat "$MNT/.drain/@alert/watched")
dd if="$WORK/entries" of="$MNT/marker" bs=30001 status=none # in several blocks
same "the marker" "$WORK/entries" <(cat "$MNT/.drain/@alert/marker")
eventually has_lost_entries marker
info_notes() { { "$WALRUS" topic info "$@" >/dev/null; } 2>&1; }
info_notes watched | grep -q "walrus job cancel --all watched" || fail "topic info does not say what holds the letters"
expect "a cancel needs no -g there" "watched: cancelled 1 job" "$("$WALRUS" job cancel watched 9 2>&1)"
expect "a redrive without a choice" "0 9" "$(redrive watched) $(count_jobs large)"
said "all were chosen"
eventually has_lost_entries watched
expect "notes on topics that no letter holds back" "" "$(info_notes watched marker large)"
expect "a second redrive" 0 "$(redrive --all watched)"
said "no dead letter waits"
! grep -e --as "$WORK/said" || fail "that advice would run the jobs twice"
for filter in --key=nobody --group=alert --from=nowhere; do
    expect "$filter matches nothing" 0 "$(redrive $filter watched)"
    said "nothing was changed"
done

# ---- The letters of several partitions share syncs, and each partition keeps their order.
"$WALRUS" topic create --partitions 4 wide
seq 120 | "$WALRUS" produce wide
wanted=$(places wide)
fail_jobs wide mixed
before=$(syncs)
expect "named letters" 0 "$(redrive mixed {0..59})"
expect "all the others" 0 "$(redrive --all mixed)"
[ $(($(syncs) - before)) -le 80 ] || fail "120 letters took $(($(syncs) - before)) syncs"
! grep "were chosen" "$WORK/said" || fail "a warning despite --all"
expect "the partitions" "$wanted" "$(places wide)"

# ---- Named letters go back in the order of their names.
seq 3 >>"$MNT/named"
fail_jobs named unordered
expect "a letter that is named twice" "66 3 1 2" "$(redrive unordered 2 0 1 0) $(xargs <"$MNT/.peek/named")"

# ---- In an ordered group, a job follows its key to the partition that a new job of that key gets.
"$WALRUS" group create sorted --ordered
keys() { printf '%s\n' {a..h}:{1,2} | sed "s/\(.\):/\1:\1$1/"; }
"$WALRUS" topic create --partitions 2 grown
"$WALRUS" topic create --partitions 5 model
for topic in split grown late; do keys "" | "$WALRUS" produce --key-separator : $topic; done
keys "" | "$WALRUS" produce --key-separator : model
fail_jobs split keyed -g sorted
fail_jobs split keyed
fail_jobs grown keyed -g sorted
for topic in split grown late; do "$WALRUS" topic grow --partitions 5 $topic >/dev/null 2>&1; done
fail_jobs late keyed -g sorted
expect "a redrive after growing" 0 "$(redrive --all keyed)"
for topic in split grown late; do
    expect "the jobs of $topic" "$(places -g sorted model | xargs -n 1 | sort -s -k 1,1.3)" \
        "$(places -g sorted $topic | xargs -n 1 | sort -s -k 1,1.3)"
done
expect "the jobs of a group without an order" 16 "$(count_jobs split/0)"
# A producer that has chosen the partition keeps its choice.
for topic in grown/0 model/0; do
    "$WALRUS" job cancel -g sorted --all "${topic%/0}" >/dev/null 2>&1
    keys own | "$WALRUS" produce --key-separator : $topic
    fail_jobs $topic keyed -g sorted
    expect "chosen partitions in $topic" "0 16" "$(redrive --all keyed) $(count_jobs -g sorted $topic)"
done

# ---- Letters from before a rename stay, whatever has become of the old name.
echo old >>"$MNT/app"
fail_jobs app rotated
mv "$MNT/app" "$MNT/app.1"
expect "while the name is free" 66 "$(redrive --all rotated)"
said "'app' may have been renamed to 'app.1'"
echo new >>"$MNT/app"
fail_jobs app rotated
expect "once another topic has it" "66 new" "$(redrive --from app rotated) $(<"$MNT/.peek/app")"
said "entry 0 stays"
refused "needs --from" "$WALRUS" job redrive --to app.1 rotated
expect "to a missing topic" 66 "$(redrive --from app --to missing rotated)"
expect "to the new name" "0 old" "$(redrive --from app --to app.1 rotated) $(<"$MNT/.peek/app.1")"
echo back >>"$MNT/same"
fail_jobs same rotated
mv "$MNT/same" "$MNT/away" && mv "$MNT/away" "$MNT/same"
expect "after a rename back" "0 back" "$(redrive --all rotated) $(<"$MNT/.peek/same")"
echo again >>"$MNT/replaced"
fail_jobs replaced rotated
rm "$MNT/replaced" && touch "$MNT/replaced"
"$WALRUS" topic grow --partitions 2 large 2>/dev/null # it has had dead letters too, but a split is no rename
expect "to a topic that was created again" "0 again" "$(redrive --all rotated) $(<"$MNT/.peek/replaced")"
echo moved >>"$MNT/first"
fail_jobs first rotated
mv "$MNT/first" "$MNT/second" && touch "$MNT/first"
"$WALRUS" topic grow --partitions 2 second 2>/dev/null
expect "after a rename and a split" 66 "$(redrive --all rotated)"
said "'first' may have been renamed to 'second/0'"

# ---- So do letters from before a restore under another name.
stop
start -o undo=1h
echo lost >>"$MNT/removed"
fail_jobs removed undone
rm "$MNT/removed" && touch "$MNT/removed"
"$WALRUS" topic restore --as found removed >/dev/null
expect "after a restore" 66 "$(redrive --all undone)"
said "'removed' may have been renamed to 'found'"
echo lost >>"$MNT/halved"
fail_jobs halved unsplit
"$WALRUS" topic grow --partitions 2 halved 2>/dev/null
rm -r "$MNT/halved" && touch "$MNT/halved"
"$WALRUS" topic restore --as saved halved >/dev/null
expect "after a split and a restore" 66 "$(redrive --all unsplit)"
said "'halved' may have been renamed to 'saved/0'"

# ---- A message counts one delivery.
"$WALRUS" group create once --max-deliveries 1 --dead-letter tired
echo job >>"$MNT/single"
exec 5<>"$MNT/.work/@once/single"
read -r _ <&5 && echo nack >&5
exec 5<&-
grep -q "to 'tired' after 1 delivery$" "$MNT/.walrus/errors" || fail "the note: $(<"$MNT/.walrus/errors")"
finish
