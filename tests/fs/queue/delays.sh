#!/bin/bash
# Delays and backoffs through the mount and the command, the lag in seconds, and unfinished=drop.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start -o retention=all
export WALRUS_DATA_DIR=$DATA

stat_of() { sed -n "s/^group.$2.$3 //p" "$MNT/.stat/$1"; }
# shellcheck disable=SC2317 # called by `eventually`
has() { [ "$(stat_of "$1" "$2" "$3")" = "$4" ]; }
answer() { read -r job <&5 && echo "$1" >&5; }

# ---- Later jobs go on, and a waiting read gets the job when it is due.
seq 4 >>"$MNT/jobs"
exec 5<>"$MNT/.work/jobs"
answer 'nack 1h'
answer 'NACK 20 ms'
for _ in 1 2 3; do answer ack && echo "$job"; done >"$WORK/order"
expect "the jobs that are due" "2 3 4" "$(sort "$WORK/order" | xargs)"
for words in 'nack 50d' 'nack -1' 'ack 1s' extend 'extend 0' nack1s; do
    refused "Invalid argument" bash -c "echo '$words' >&5"
done

# ---- .consume takes the same words, and extend keeps its position.
printf 'ab\ncd\n' >>"$MNT/held"
exec 6<>"$MNT/.consume/held"
read -r job <&6 && echo 'extend 1h' >&6 && read -r other <&6 && echo 'nack 1h' >&6
expect "two jobs delayed at once" "ab cd 2" "$job $other $(stat_of held default delayed)"
exec 6>&-

# ---- A group's backoff follows nack, a timeout, a close and a kill, but not nack 0.
"$WALRUS" group create slow --backoff 1h
expect "the setting" "slow strict (log) backoff=1h" "$("$WALRUS" group ls | tail -n 1 | xargs)"
seq 5 >>"$MNT/retried"
exec 5<>"$MNT/.work/@slow/retried"
answer 'nack 0'
answer nack
expect "nack 0 does not wait" 1 "$job"
answer 'extend 1ms'
eventually has retried slow delayed 2
exec 5<>"$MNT/.work/@slow/retried"
read -r job <&5
exec 5<>"$MNT/.work/@slow/retried"
eventually has retried slow delayed 3
read -r job <&5
crash
exec 5>&-
fusermount3 -u -z "$MNT"
start -o retention=all
expect "after a kill" "4 5; 1 " \
    "$(stat_of retried slow delayed) $(cat "$MNT/.peek/@slow/retried"); $(stat_of jobs default delayed) $(cat "$MNT/.drain/jobs")"

# ---- Reports
[ "$(stat_of jobs default lag_ns)" -gt 0 ] || fail "no lag_ns"
grep -qx 'walrus_group_delayed_entries{topic="retried",group="slow"} 4' "$MNT/.walrus/metrics" || fail "the metric"
grep -q '^walrus_group_lag_seconds{topic="jobs",group="default"} [0-9.]*[1-9]' "$MNT/.walrus/metrics" || fail "the lag"
expect "describe" "delayed: 4," "$("$WALRUS" group describe slow | grep -o 'delayed: [0-9]*,')"
expect "describe on a terminal" 4 "$(python3 -c 'import pty, sys; pty.spawn(sys.argv[1:])' "$WALRUS" group describe slow </dev/null |
    awk '$1 == "retried" { print $7 + 0 }')"
echo end >"$MNT/.cursor/jobs"
expect "a moved cursor" "0 0" "$(stat_of jobs default delayed) $(stat_of jobs default lag_ns)"

# ---- A worker's backoff lets other jobs pass. The worker waits for its own delays, and for no others.
retry() {
    seq 3 | "$WALRUS" produce "$1"
    "$WALRUS" consume --ack=manual -n 1 "$1" <<<'nack 1h' >/dev/null
    # shellcheck disable=SC2016 # the job's shell expands these
    "$WALRUS" consume "$1" --backoff 200ms --max-deliveries 3 --dead-letter "$1.failed" \
        --exec 'read -r job; echo "$job.$WALRUS_ENTRY_DELIVERY"; [ "$job" = 3 ]' >"$WORK/ran" 2>"$WORK/notes"
    expect "$1: deliveries" "2.1 2.2 2.3 3.1" "$(sort "$WORK/ran" | xargs)"
    expect "$1: growing delays" "2 4" "$(sed -n 's/.*given back for \([24]\)[0-9][0-9]ms.*/\1/p; s/.*for 500ms.*/4/p' "$WORK/notes" | xargs)"
    expect "$1: dead letters" 2 "$("$WALRUS" cat "$1.failed")"
}
retry served

# ---- unfinished=drop
: >>"$MNT/lines"
refused "Invalid argument" bash -c "echo unfinished=maybe >'$MNT/.config/lines'"
echo unfinished=drop >"$MNT/.config/lines"
printf 'one\ncut' >>"$MNT/lines"
eventually grep -q "lines: dropped an unfinished last line of 3 bytes" "$MNT/.walrus/errors"
exec 5>>"$MNT/lines"
printf tw >&5 && printf 'o\n' >&5 # the shell goes on with its line
env printf th >&5 && echo ree >&5  # and so does another process
exec 5>&-
python3 -c 'import os; os.write(1, b"fo"); os.fsync(1); os.write(1, b"ur\n")' >>"$MNT/lines"
printf 'five\nsi' | "$WALRUS" produce lines 2>"$WORK/notes"
expect "produce fails when it drops a line" 65 $?
grep -q "dropped an unfinished last line of 2 bytes" "$WORK/notes" || fail "produce does not tell"
chmod 600 "$MNT/lines"
stop
echo again >"$WORK/whole"
printf cut | "$WALRUS" produce --json lines - "$WORK/whole" >"$WORK/report" 2>/dev/null
expect "it goes on with the next file, and still fails" "65 1" "$? $(jq .entries "$WORK/report")"
expect "the setting is stored" unfinished=drop "$("$WALRUS" topic config lines | tail -n 1)"
"$WALRUS" topic config lines unfinished=append
printf six | "$WALRUS" produce lines
expect "whole lines only" "one two three four five six" "$("$WALRUS" cat lines | grep -vx again | xargs)"

# ---- Without a daemon, nothing writes to the log when a delay ends.
retry alone
echo late | "$WALRUS" produce followed
"$WALRUS" consume --ack=manual -n 1 followed <<<$'extend 1h\nnack 500ms' >/dev/null
expect "a follower wakes" late "$(timeout 60 "$WALRUS" consume --follow -n 1 followed)"
finish
