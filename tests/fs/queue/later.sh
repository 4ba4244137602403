#!/bin/bash
# Entries that are produced for later: in the file at once, and for each group only when they are due.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start -o retention=default
export WALRUS_DATA_DIR=$DATA

has() { grep -qx "group.$2" "$MNT/.stat/$1"; }
# on_time NAME DELIVERED: the job printed its delivery count and its due time, and it is now no earlier than that.
on_time() {
    expect "$1: the delivery" 1 "${2%% *}"
    [ "$(date +%s%N)" -ge "$(date -d "${2#* }" +%s%N)" ] || fail "$1: a job came early: $2"
}
# shellcheck disable=SC2016 # the job's shell expands these
tell='echo "$WALRUS_ENTRY_DELIVERY $WALRUS_ENTRY_HEADER_WALRUS_NOT_BEFORE"'
tomorrow=@$(($(date +%s) + 86400))

# ---- Each way to set the time. Readers of the file see everything, and consumers what is due.
"$WALRUS" group create audit
echo delay | "$WALRUS" produce --delay 1h jobs
echo now >>"$MNT/jobs"
echo at | "$WALRUS" produce --at "$tomorrow" jobs
echo past | "$WALRUS" produce --at 2020-01-31T12:00:00Z jobs
printf '@header\twalrus.not-before=%s\njobs\tbatch\nCOMMIT\n' "$tomorrow" >"$MNT/.batch"
echo last | "$WALRUS" produce --header "walrus.not-before=$tomorrow" --delay 0 jobs
expect "the file" "delay now at past batch last" "$(xargs <"$MNT/jobs")"
expect "peeking" "now past last; now past last" "$(xargs <"$MNT/.peek/jobs"); $("$WALRUS" peek jobs | xargs)"
expect "what is due" "now past last" "$(xargs <"$MNT/.drain/jobs")"
"$WALRUS" consume --exec cat jobs
expect "consume does not wait" 1 $?
for figure in "lag 3" "delayed 3" "due_later 3"; do
    has jobs "default.$figure" || fail "no $figure: $(cat "$MNT/.stat/jobs")"
done
grep -qx 'walrus_group_due_later_entries{topic="jobs",group="default"} 3' "$MNT/.walrus/metrics" || fail "the metric"
expect describe "for later: 3" "$("$WALRUS" group describe default | grep -o 'for later: [0-9]*')"
"$WALRUS" consume -g audit jobs >/dev/full 2>/dev/null
expect "what could not be written is given back" "now past last" "$("$WALRUS" peek -g audit jobs | xargs)"

# ---- A malformed or absurd time appends nothing.
for due in soon 1769860800 2200-01-01T00:00:00Z ''; do
    refused walrus.not-before "$WALRUS" produce --header "walrus.not-before=$due" jobs <<<bad
    printf 'jobs\tgood\n@header\twalrus.not-before=%s\njobs\tbad\nCOMMIT\n' "$due" >"$WORK/batch"
    refused walrus.not-before "$WALRUS" batch <"$WORK/batch"
    refused "Invalid argument" dd if="$WORK/batch" of="$MNT/.batch" conv=notrunc
done
grep -q walrus.not-before "$MNT/.walrus/errors" || fail ".walrus/errors lacks the reason"
refused walrus.not-before "$WALRUS" produce --delay 4000d jobs <<<bad
refused "invalid value" "$WALRUS" produce --at noon jobs <<<bad
refused "exclude each other" "$WALRUS" produce --delay 1s --at "$tomorrow" jobs <<<bad
expect "nothing was appended" 6 "$(wc -l <"$MNT/jobs")"

# ---- The delay of each entry starts when it is read.
{ echo first && eventually grep -q first "$MNT/slow" && echo second; } | "$WALRUS" produce --delay 1h slow
expect "due times of a slow input" 2 "$("$WALRUS" cat --json slow | grep -o '"value": *"[^"]*"' | sort -u | wc -l)"

# ---- A follower of several partitions does not take one with an entry for later for idle.
"$WALRUS" topic create --partitions 2 parts
echo far | "$WALRUS" produce --delay 1h parts/1
timeout 60 "$WALRUS" consume --follow -n 1 parts >"$WORK/followed" &
eventually has parts/1 "default.due_later 1"
echo near | "$WALRUS" produce --delay 300ms parts/1
wait $!
expect "the follower of partitions" near "$(cat "$WORK/followed")"

# ---- A worker that waits gets the job when it is due, and so does one that only polls.
echo soon | "$WALRUS" produce --delay 300ms jobs
on_time "a worker" "$("$WALRUS" consume --follow -n 1 --exec "$tell" jobs)"
: >>"$MNT/polled"
python3 - "$MNT/.work/polled" <<'PY' || fail "polling"
import faulthandler, os, select, subprocess, sys, time

faulthandler.dump_traceback_later(60, exit=True)
queue, due, tries = os.open(sys.argv[1], os.O_RDWR | os.O_NONBLOCK), int(time.time() * 1000) + 500, 0
subprocess.run([os.environ['WALRUS'], 'produce', '--at', f'@{due / 1000:.3f}', 'polled'], input=b'job\n', check=True)
while select.select([queue], [], []):
    try:
        assert os.read(queue, 100) == b'job\n' and time.time() * 1000 >= due
        break
    except BlockingIOError:
        assert (tries := tries + 1) < 10, 'the poll does not sleep'
PY

# ---- In an ordered group, a job that is due later stops its key. A dead letter is not delayed again.
"$WALRUS" group create in-turn --ordered --max-deliveries 1 --dead-letter failed
echo a:a1 | "$WALRUS" produce --key-separator : --delay 1h keyed
echo b:b1 | "$WALRUS" produce --key-separator : --delay 200ms keyed
printf '%s\n' a:a2 b:b2 | "$WALRUS" produce --key-separator : keyed
expect "the keys" "b1 b2" "$("$WALRUS" consume -g in-turn --follow -n 2 --exec 'cat; false' keyed 2>/dev/null | xargs)"
expect "the dead letters" "b1 b2" "$("$WALRUS" consume --exec cat failed | xargs)"

# ---- The times outlast a kill, and a backup has them. Retention keeps what is not due.
"$WALRUS" topic config jobs retention=consumed
echo killed | "$WALRUS" produce --sync --delay 1s jobs
crash
fusermount3 -u -z "$MNT"
start -o retention=default
"$WALRUS" backup "$WORK/backup" >/dev/null
on_time "after a kill" "$("$WALRUS" consume --follow -n 1 --exec "$tell" jobs)"
expect "the others still wait" "" "$(cat "$MNT/.drain/jobs")"
expect "another group" "now past last soon killed" "$(xargs <"$MNT/.drain/@audit/jobs")"
expect "retention" delay "$(head -n 1 "$MNT/jobs")"
stop
"$WALRUS" -D "$WORK/backup" backup "$WORK/restored" >/dev/null
expect "a restored log" killed "$("$WALRUS" -D "$WORK/restored" consume jobs)"

# ---- Without a daemon, nothing writes to the log when an entry is due.
echo alone | "$WALRUS" produce --delay 300ms jobs
on_time "without a daemon" "$("$WALRUS" consume --follow -n 1 --exec "$tell" jobs)"
finish
