#!/bin/bash
# A worker answers `fail` and `snooze`, and an operator gives dead letters back to the group in which they failed.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start -o retention=all
export WALRUS_DATA_DIR=$DATA

next() { dd iflag=nonblock bs=4096 count=1 status=none <&5 2>/dev/null || echo none; }
answer() { echo "$1" >&5; }
deliveries() { "$WALRUS" job ls -g mail jobs | awk 'NR > 1 { print $1 ":" $3 ":" $4 }' | xargs; }
forge() { echo "$1" | "$WALRUS" produce --header "walrus.topic=$2" --header "walrus.group=$3" failed; }

# ---- Without a dead-letter topic, `fail` is refused and the job stays held. A snooze counts no delivery.
"$WALRUS" group create mail billing
printf '%s\n' a:one b:two | "$WALRUS" produce --key-separator : --header trace=7 jobs
exec 5<>"$MNT/.work/@mail/jobs"
expect "the first job" one "$(next)"
refused "Invalid argument" answer "fail no such address"
grep -q "has no dead-letter topic" "$MNT/.walrus/errors" || fail "no reason in .walrus/errors"
refused "Invalid argument" answer snooze
expect "after the refusals" "0:held:1 1:ready:0" "$(deliveries)"
answer "snooze 1h"
expect "after a snooze" "0:delayed:0 1:ready:0" "$(deliveries)"
"$WALRUS" job run -g mail jobs 0 >/dev/null

# ---- A letter records the reason, or how the command ended.
"$WALRUS" group config mail --dead-letter failed
"$WALRUS" job ls failed 2>"$WORK/note" || fail "listing before the first letter"
grep -q "no dead letters yet" "$WORK/note" || fail "before the first letter: $(cat "$WORK/note")"
refused "no topic" "$WALRUS" job ls misspelled
expect "the job again" one "$(next)"
answer "fail no such address"
"$WALRUS" consume -g mail --max-deliveries 1 --exec 'exit 3' jobs 2>/dev/null
expect "the reasons" $'rejected: no such address\nmax-deliveries: the command exited with code 3' \
    "$("$WALRUS" cat -f '%{walrus.reason}: %{walrus.detail}\n' failed)"
"$WALRUS" job ls failed | grep -q "from jobs, failed in mail: no such address" || fail "the listing of letters"

# ---- Only the group in which they failed gets the jobs, with their own headers, and only once.
expect "another group's letters" "failed: redrove 0 jobs" "$("$WALRUS" job redrive -g billing failed)"
expect "by key" "failed: redrove 1 job" "$("$WALRUS" job redrive --key b failed)"
expect "by sequence" "failed: redrove 1 job" "$("$WALRUS" job redrive failed 0)"
refused "no waiting dead letter" "$WALRUS" job redrive failed 0
"$WALRUS" job redrive failed 2>&1 | grep -q "redriven, cancelled or consumed" || fail "no hint at finished letters"
expect "the copies" "2:ready:0 3:ready:0" "$(deliveries)"
expect "peeking" "two one, one two" "$(xargs <"$MNT/.peek/@mail/jobs"), $(xargs <"$MNT/.peek/@billing/jobs")"
expect "another group" "one two" "$(xargs <"$MNT/.drain/@billing/jobs")"
grep -qx "group.billing.lag 0" "$MNT/.stat/jobs" || fail "the lag of another group"
expect "the headers" "b trace=7 two" "$("$WALRUS" consume -g mail -n 1 -f '%k %h %s' jobs)"

# ---- A job that fails again is an ordinary letter. A long reason is cut, and its rest is no answer.
printf 'fail %05000d\n' 1 | "$WALRUS" consume -g mail --ack=manual jobs >/dev/null 2>&1
origin=walrus.topic=jobs,walrus.group=mail,walrus.sequence=3,walrus.deliveries=1,walrus.reason=rejected
appended=$("$WALRUS" tail -n 1 --json jobs | python3 -c 'import json; print(json.loads(input())["time_ns"])')
expect "the second letter" "trace=7,$origin,walrus.detail=$(printf %01024d 0),walrus.appended=$appended" \
    "$("$WALRUS" tail -n 1 --format %h failed)"

# ---- A redriven job is due at once, whatever its header says.
echo early | "$WALRUS" produce --delay 30d reminders
"$WALRUS" job run reminders 0 >/dev/null
"$WALRUS" consume --exec false --dead-letter late reminders 2>/dev/null
"$WALRUS" job redrive late >/dev/null
expect "its state" ready "$("$WALRUS" job ls reminders | awk 'NR > 1 { print $3 }')"
expect "a job that was for later" early "$(cat "$MNT/.drain/reminders")"

# ---- A manual worker can answer again after a refused `fail`, and can name its own dead-letter topic.
seq 2 | "$WALRUS" produce manual
printf '%s\n' fail "snooze 1h" | "$WALRUS" consume -n 1 --ack=manual manual 2>&1 | grep -q "entry 0 is still held" ||
    fail "no refusal without a dead-letter topic"
echo fail | "$WALRUS" consume -n 1 --ack=manual --dead-letter own manual >/dev/null 2>&1
expect "what is left, and the letter" "delayed 2" "$("$WALRUS" job ls manual | awk 'NR > 1 { print $3 }') $(cat "$MNT/own")"

# ---- The header alone hides nothing, and a peek shows a job as a take does.
echo own | "$WALRUS" produce --header walrus.redrive=mail --header walrus.detail=mine open
expect "a producer's header" own "$(cat "$MNT/.drain/@billing/open")"
"$WALRUS" consume -g mail --ack=manual --dead-letter closed open <<<fail >/dev/null 2>&1
expect "a producer's detail" 0 "$("$WALRUS" job ls closed | grep -c mine)"

# ---- A letter does not go where its writers cannot, unless the operator names that topic.
chmod 666 "$MNT/closed"
chmod 644 "$MNT/open"
refused "add --from open" "$WALRUS" job redrive closed
expect "another origin" "closed: redrove 0 jobs" "$("$WALRUS" job redrive --from jobs closed)"
"$WALRUS" job redrive --from open closed 2>&1 | grep -q "1 job went back to 'open'" || fail "no count for the target"
expect "a peek" walrus.redrive=mail,walrus.detail=mine "$("$WALRUS" peek -g mail --format %h open)"

# ---- Another group cannot delay the job.
"$WALRUS" job run -g billing --all --delay 30d open >/dev/null
expect "another group's jobs" "" "$(cat "$MNT/.drain/@billing/open")"
grep -qx "group.billing.lag 0" "$MNT/.stat/open" || fail "a foreign job was delayed"

# ---- A job that is trimmed while it is held cannot become a letter, and does not stay held.
echo gone | "$WALRUS" produce short
exec 6<>"$MNT/.work/@mail/short"
expect "the job to trim" gone "$(next 5<&6)"
"$WALRUS" trim short 1 >/dev/null
refused "out of range" answer fail 5>&6
expect "held jobs" 0 "$("$WALRUS" job ls -g mail short | grep -c held)"
exec 6<&-

# ---- A letter that cannot go back stays, and the others go on, also after their topic was split.
echo junk >>"$MNT/failed"
forge lost gone mail
forge stray jobs nobody
forge last jobs mail
exec 5<&-
"$WALRUS" topic grow jobs --partitions 2 >/dev/null 2>&1
refused "entry 3 stays: not a dead letter" "$WALRUS" job redrive failed
expect "what stays" "junk lost stray" "$(xargs <"$MNT/.peek/failed")"
[ ! -e "$MNT/gone" ] || fail "a redrive has created a topic"
expect "after the split" "one last" "$(xargs <"$MNT/.drain/@mail/jobs/0")"
# ---- A partitioned topic stands for its partitions.
"$WALRUS" topic create --partitions 2 parted 2>/dev/null
echo job >>"$MNT/parted/1"
"$WALRUS" consume --exec false --dead-letter lost parted 2>/dev/null
expect "--from with partitions" "lost: redrove 1 job" "$("$WALRUS" job redrive --from parted lost 2>/dev/null)"
finish
