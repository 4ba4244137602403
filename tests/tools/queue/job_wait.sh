#!/bin/bash
# `walrus job wait` sleeps until its jobs are finished, however they end, and not before.
# shellcheck source=tests/tools/queue/sleepers.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/sleepers.sh"
declare -A pids
waiter() { # NAME ARGUMENT...
    WAITS_FOR_JOBS=1 sleeper "$1" job wait --json "${@:2}"
    pids[$1]=$!
}
# ends NAME CODE DEAD_LETTERS
ends() {
    eventually process_has_exited "${pids[$1]}" || return
    wait "${pids[$1]}"
    expect "exit code of $1" "$2" $?
    [ "$2" -gt 1 ] || expect "report of $1" "0 $3" "$(jq -r '.unfinished, .dead_letters' "$1.out" | xargs)"
}
# unfinished ARGUMENT...: how many jobs a wait that gives up at once has left.
unfinished() { "$WALRUS" job wait --json --timeout 0 "$@" 2>/dev/null | jq .unfinished; }
exits() { # CODE ARGUMENT...
    "$WALRUS" job wait "${@:2}" >/dev/null 2>said
    expect "exit code of job wait ${*:2}" "$1" $?
}
work() { "$WALRUS" consume "$@" >/dev/null 2>&1; }

topics=(acked named failing cancelled read moved deleted renamed results)
for topic in "${topics[@]}" own; do seq 4 | "$WALRUS" produce "$topic"; done
"$WALRUS" topic create empty
"$WALRUS" topic create --partitions 3 parts
append parts/0 a
append parts/2 c
"$WALRUS" group create mine
"$WALRUS" topic create --with results out # on another shard, a result would arrive a moment after its job has ended

exits 0 empty
exits 66 nosuch
exits 66 -g nosuch acked
exits 66 acked 4
exits 64 acked x
exits 64 parts 0
exits 124 --timeout 100ms acked
grep -q "4 unfinished jobs" said || fail "the message: $(cat said)"
expect "unfinished jobs of all partitions" 2 "$(unfinished parts)"

# A dead letter from before the wait does not count once it is cancelled.
work -n 1 --exec false --dead-letter failed failing
eventually "$WALRUS" job cancel failed 0 >/dev/null 2>&1
for topic in "${topics[@]}" parts; do [ "$topic" = named ] || waiter "$topic" "$topic"; done
waiter named named 3 1 1
waiter own -g mine own
for name in "${topics[@]}" parts own; do eventually sleeps "$name"; done

# Neither later jobs nor another group matter.
append acked 5
work -n 3 --exec true acked
work own
"$WALRUS" job cancel -g default named 0 3 >/dev/null 2>&1
"$WALRUS" topic rename renamed elsewhere >/dev/null
work parts/0
for name in acked own named renamed parts; do eventually sleeps "$name"; done
expect "a job that is left" 1 "$(unfinished named 3 1)"
expect "jobs that are finished" 0 "$(unfinished named 0 3)"

work -n 1 --exec true acked
work -g mine --exec true own
work -n 1 --exec true named
work --exec 'read -r n; [ $n != 4 ]' --dead-letter failed failing
"$WALRUS" job cancel --all cancelled >/dev/null 2>&1
work read
"$WALRUS" cursor set moved end >/dev/null 2>&1 || fail "cursor set"
"$WALRUS" topic rm deleted >/dev/null
work elsewhere
work parts/2
for name in acked own cancelled read moved renamed parts; do ends "$name" 0 0; done
ends named 1 0
grep -q "job 3 of 'named' was cancelled" named.said || fail "the message: $(cat named.said)"
ends failing 1 1
grep -q "1 job of 'failing' became a dead letter" failing.said || fail "the message: $(cat failing.said)"
ends deleted 66

# Sequences tell how those very jobs have ended, also long before the wait.
ended() { # TOPIC SEQUENCE TEXT
    exits 1 "$1" "$2"
    grep -q "job $2 of '$1' $3" said || fail "job $2 of $1: $(cat said)"
}
exits 0 failing 1 2
ended failing 0 "became a dead letter"
ended failing 3 "became a dead letter"
exits 0 named 1
ended moved 2 "was skipped"
"$WALRUS" cursor set failing 3 >/dev/null 2>&1
work --exec true failing
exits 0 failing 3
ended failing 0 "became a dead letter"
for topic in trimmed unread; do seq 4 | "$WALRUS" produce "$topic"; done
work -n 1 --exec true trimmed
for topic in trimmed unread; do "$WALRUS" trim "$topic" 3 >/dev/null 2>&1 || fail "trim"; done
ended unread 1 "was trimmed"
for topic in trimmed unread; do
    work --exec true "$topic"
    ended "$topic" 2 "was trimmed"
    exits 0 "$topic" 3
done
exits 0 trimmed 0

# Of very many failures the log forgets the first, and then claims no success there.
seq 6000 | "$WALRUS" produce many
# shellcheck disable=SC2046 # a word for each sequence
"$WALRUS" job cancel -g default many $(seq 0 2 5999) >/dev/null 2>&1
work many
ended many 0 "may have failed"
ended many 5998 "was cancelled"
exits 0 many 5001 5999

# The results are there when the wait ends.
work -g default --exec cat --output out results &
sleepers+=($!)
ends results 0 0
expect "results" "1 2 3 4" "$("$WALRUS" cat out | xargs)"

# The timeout also ends the wait for a server that is gone.
if [ "$kind" = server ]; then
    append lost job
    "$WALRUS" group pause default >/dev/null
    "$WALRUS" job wait --timeout 1s lost 2>lost.said &
    sleepers+=($!) pids[lost]=$!
    eventually grep -q paused lost.said
    stop_server KILL
    ends lost 124
fi

[ "$kind" = daemon ] || finish

# A held job is unfinished, and a worker on the mount wakes the wait too.
echo job >>"$MNT/held"
exec 5<>"$MNT/.work/held"
read -r _ <&5
waiter held held 5>&-
eventually sleeps held
echo ack >&5
ends held 0 0
exec 5>&-

# A terminal shows the progress.
seq 4 >>"$MNT/shown"
work -n 1 shown
TERM=xterm script -qefc "'$WALRUS' job wait shown" terminal >/dev/null </dev/null &
sleepers+=($!)
eventually grep -qs "jobs finished: 0 of 3" terminal
work -n 2 shown
eventually grep -q "jobs finished: 2 of 3" terminal
work shown

# The wait outlasts its daemon, and lets a worker have the log.
seq 2 >>"$MNT/alone"
waiter alone alone
eventually sleeps alone
crash
eventually work --exec 'read -r n; [ $n = 1 ]' --dead-letter failed alone
ends alone 1 1
ended named 3 "was cancelled"
ended trimmed 2 "was trimmed"
exits 0 failing 1 2 3
finish
