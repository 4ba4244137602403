#!/bin/bash
# An idle worker sleeps, and whatever gives it a job wakes it.
# shellcheck source=tests/tools/queue/sleepers.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/sleepers.sh"
for topic in new plain due paused rotated deleted orphan overdue retried; do "$WALRUS" topic create $topic; done
"$WALRUS" topic create --partitions 3 parts
"$WALRUS" topic create --partitions 2 grown
"$WALRUS" group create resting --paused
"$WALRUS" group create hasty --job-timeout 4s
"$WALRUS" group create patient --backoff 3s --max-deliveries 3 --dead-letter failed
append paused p
append retried r

# The colleagues hold a job each, and never answer.
mkfifo answers
exec 5<>answers
append orphan o
append overdue t
"$WALRUS" consume --exec "cat; sleep 300" orphan >dying.out &
dying=$!
"$WALRUS" consume --ack=manual -g hasty overdue <&5 >hanging.out 2>/dev/null &
sleepers+=($!)
eventually has dying o
eventually has hanging t

for topic in new due rotated orphan parts; do sleeper $topic consume --follow --exec cat $topic; done
sleeper plain consume --follow plain
sleeper paused consume --follow -g resting --exec cat paused
sleeper overdue consume --follow -g hasty --exec cat overdue
sleeper retried consume --follow -g patient --exec 'echo $WALRUS_ENTRY_DELIVERY; [ $WALRUS_ENTRY_DELIVERY = 2 ]' retried
sleeper deleted consume --follow deleted
deleted=$!
"$WALRUS" consume --follow --exec cat grown >grown.out &
sleepers+=($!)
for name in new plain due paused rotated deleted orphan parts; do eventually sleeps $name; done

append new n
append plain l
append parts/2 2
append due d --delay 3s
"$WALRUS" group resume resting >/dev/null
{ kill -KILL $dying && wait $dying; } 2>/dev/null
"$WALRUS" topic rm deleted >/dev/null
"$WALRUS" topic rename rotated rotated.1 >/dev/null
append rotated second
"$WALRUS" topic grow --partitions 3 grown >/dev/null
append grown/2 g
for pair in new:n plain:l parts:2 paused:p orphan:o rotated:second grown:g due:d overdue:t "retried:1 2"; do
    eventually has "${pair%:*}" "${pair#*:}"
done
eventually process_has_exited $deleted
wait $deleted
expect "the exit code after a deletion" 66 $?

# The former topic is still read.
eventually sleeps rotated
append rotated.1 late
eventually has rotated "second late"

# A flood that is not for this worker makes it poll for a while. Then it sleeps again.
"$WALRUS" group pause resting >/dev/null
for i in $(seq 100); do echo "$i" && sleep 0.003; done | "$WALRUS" produce paused
eventually sleeps paused
"$WALRUS" group resume resting >/dev/null
eventually has paused "p $(seq 100 | xargs)"

"$WALRUS" consume --timeout 3s new >/dev/null 2>&1
expect "the exit code after --timeout" 124 $?

if [ "$kind" = daemon ]; then
    # A steady flow of its own jobs does not make a worker poll, for which it would close the connection of its watch.
    touch "$MNT"/{flow,flowed}
    sleeper flow pipe --follow flow flowed cat
    sockets() { find "/proc/${sleepers[-1]}/fd" -lname 'socket:*' -printf '%l\n' | sort; }
    eventually sleeps flow
    before=$(sockets)
    for i in $(seq 200); do
        echo "$i" >>"$MNT/flow"
        read -rt 60 _ || { fail "job $i has no result"; break; }
    done <"$MNT/.consume/flowed"
    eventually sleeps flow
    expect "the connections after $i jobs" "$before" "$(sockets)"

    eventually sleeps new
    "$WALRUS" restart "$MNT" >/dev/null 2>&1 || fail "restart"
    eventually sleeps new
    append new restarted
    eventually has new "n restarted"
fi
finish
