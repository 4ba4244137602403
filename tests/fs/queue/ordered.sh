#!/bin/bash
# In an ordered group, the jobs of one key run one after another, whatever happens to workers and the daemon.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start -o retention=all
export WALRUS_DATA_DIR=$DATA

# shellcheck disable=SC2317 # called by `eventually`
has() { grep -qx "group.$2" "$MNT/.stat/$1"; }
# produce TOPIC JOB...: a job's first letter is its key, and - stands for none.
produce() { printf '%s\n' "${@:2}" | sed 's/^[a-z]/&:&/' | "$WALRUS" produce --key-separator : "$1"; }
# next DESCRIPTOR: the job that it gets at once, or else "none".
next() { dd iflag=nonblock bs=4096 count=1 status=none <&"$1" 2>/dev/null || echo none; }
# shellcheck disable=SC2317 # called by `eventually`
gets() { [ "$(next "$1")" = "$2" ]; }

# ---- The setting
"$WALRUS" group create in-turn --ordered
"$WALRUS" group config default ordered=yes
expect "the setting" "default ordered=yes in-turn ordered=yes" "$("$WALRUS" group ls | awk '{ print $1, $NF }' | xargs)"
refused "expected yes or no" "$WALRUS" group config default ordered=maybe

# ---- A held job stops its own key. Other keys, jobs without a key and other groups go on.
produce jobs a1 a2 b1 -1 a3 b2 -2
exec 5<>"$MNT/.work/jobs" 6<>"$MNT/.work/jobs" 7<>"$MNT/.work/jobs" 8<>"$MNT/.work/jobs" 9<>"$MNT/.work/jobs"
expect "five workers" "a1 b1 -1 -2 none" "$(next 5) $(next 6) $(next 7) $(next 8) $(next 9)"
expect "another group" a1 "$("$WALRUS" consume -g in-turn -n 1 --exec cat jobs)"
has jobs "default.waiting_for_key 3" || fail ".stat: $(cat "$MNT/.stat/jobs")"
has jobs "default.at_limit no" || fail "the limit in .stat"
grep -qx 'walrus_group_waiting_for_key_entries{topic="jobs",group="default"} 3' "$MNT/.walrus/metrics" || fail "the metric"
expect describe "their key: 3," "$("$WALRUS" group describe default | grep -o 'their key: [0-9]*,')"
expect "describe --json" '"waiting_for_key":3' "$("$WALRUS" group describe --json default | grep -o '"waiting_for_key": *[0-9]*' | tr -d ' ')"
expect "a plain reader does not overtake" "" "$(cat "$MNT/.drain/jobs")"
"$WALRUS" consume --exec cat jobs
expect "consume does not wait for another worker" 1 $?
echo ack >&7 && echo ack >&8
exec 7>&- 8>&- 9>&-

# ---- An ack wakes a worker that waits. A nack, a timeout and a dead worker keep the order.
"$WALRUS" consume --follow -n 1 --exec cat jobs >"$WORK/woken" 5>&- 6>&- &
echo ack >&6
wait $!
expect "the worker that waited" b2 "$(cat "$WORK/woken")"
echo nack >&5
expect "after a nack" "a1 none" "$(next 6) $(next 5)"
echo 'extend 1ms' >&6
eventually gets 5 a1
refused "out of range" bash -c "echo ack >&6"
expect "after the late ack" none "$(next 6)"
exec 5>&-
eventually gets 6 a1
echo ack >&6
expect "the next job of the key" a2 "$(next 6)"

# ---- A peek shows the jobs that wait for their key, whether or not a take has passed over them.
peeks() {
    expect "$1: .peek" "$2" "$(xargs <"$MNT/.peek/peeked")"
    expect "$1: walrus peek" "$2" "$("$WALRUS" peek peeked | xargs)"
}
echo a:a1 | "$WALRUS" produce --key-separator : --delay 1h peeked
produce peeked a2 b1 b2 a3
peeks "before a take" "a2 b1 b2 a3"
exec 7<>"$MNT/.work/peeked" 8<>"$MNT/.work/peeked"
expect "two workers" "b1 none" "$(next 7) $(next 8)"
for figure in "lag 5" "in_flight 1" "due_later 1" "waiting_for_key 3"; do
    has peeked "default.$figure" || fail "no $figure: $(cat "$MNT/.stat/peeked")"
done
peeks "no job is ready" "a2 b2 a3"
echo nack >&7
peeks "a later job is ready" "a2 b1 b2 a3"
exec 7>&- 8>&-
expect "the peeks took nothing" "b1 b2" "$(xargs <"$MNT/.drain/peeked")"

# ---- A kill of the daemon keeps the setting, the held job's place and the delayed job's place.
produce jobs c1 c2 d1
exec 5<>"$MNT/.work/jobs"
expect "a further key" c1 "$(next 5)"
echo 'nack 1h' >&5
crash
exec 5>&- 6>&-
fusermount3 -u -z "$MNT"
start -o retention=all
expect "after a kill" "a2 a3 d1" "$("$WALRUS" consume --exec cat jobs | xargs)"
has jobs "default.waiting_for_key 1" || fail "c2 does not wait: $(cat "$MNT/.stat/jobs")"
"$WALRUS" group config default --unordered
expect "without the order" c2 "$(cat "$MNT/.drain/jobs")"

# ---- Several workers, with failures, a backoff and dead letters. A job fails if another of its key is running.
"$WALRUS" group config in-turn --backoff 5ms --max-deliveries 3 --dead-letter failed
produce load {a,b,c,d}{1..6}
cat >"$WORK/job" <<'JOB'
read -r job
mkdir "$1/running-$WALRUS_ENTRY_KEY" || echo "$job" >>"$1/overlaps"
echo "$job" >>"$1/ran-$WALRUS_ENTRY_KEY"
rmdir "$1/running-$WALRUS_ENTRY_KEY"
case $job.$WALRUS_ENTRY_DELIVERY in a2.* | b3.1) exit 1 ;; esac
JOB
workers=()
for _ in 1 2 3; do
    "$WALRUS" consume -g in-turn --follow --exec "sh '$WORK/job' '$WORK'" load 2>/dev/null &
    workers+=($!)
done
eventually has load "in-turn.lag 0"
kill "${workers[@]}"
wait "${workers[@]}"
[ ! -e "$WORK/overlaps" ] || fail "these ran beside another job of their key: $(xargs <"$WORK/overlaps")"
expect "a key with a dead letter" "a1 a2 a2 a2 a3 a4 a5 a6; a2" "$(xargs <"$WORK/ran-a"); $(cat "$MNT/failed")"
expect "a key with a failure" "b1 b2 b3 b3 b4 b5 b6" "$(xargs <"$WORK/ran-b")"
expect "the other keys" "$(echo {c,d}{1..6})" "$(cat "$WORK"/ran-[cd] | xargs)"

# ---- Without a daemon, one worker waits for its own backoff, and then for nothing.
stop
produce alone a1 a2 b1
# shellcheck disable=SC2016 # the job's shell expands these
expect "without a daemon" "a1 a1 a2" "$("$WALRUS" consume -g in-turn alone 2>/dev/null \
    --exec 'read -r job; echo "$job"; [ "$job.$WALRUS_ENTRY_DELIVERY" != a1.1 ]' | grep a | xargs)"

# ---- A held job stops its key through a restart of the daemon.
start -o retention=all,transport=plain
produce restarted a1 a2 b1 b2
exec 5<>"$MNT/.work/@in-turn/restarted" 6<>"$MNT/.work/@in-turn/restarted"
expect "before the restart" "a1 b1" "$(next 5) $(next 6)"
"$WALRUS" restart "$MNT" 5>&- 6>&- || fail "restart"
echo ack >&6
expect "after the restart" "b2 " "$(next 6) $(cat "$MNT/.drain/@in-turn/restarted")"
echo ack >&5
expect "after the held job" a2 "$(next 5)"
exec 5>&- 6>&-
"$WALRUS" umount "$MNT" || fail "umount" # the successor is not a child of ours
wait "$DAEMON"
DAEMON=
stop_server TERM
finish
