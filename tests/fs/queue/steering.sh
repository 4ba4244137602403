#!/bin/bash
# An operator lists jobs, cancels and reschedules them, and pauses their group.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
start -o retention=all
export WALRUS_DATA_DIR=$DATA

produce() { "$WALRUS" produce --key-separator : "$@"; }
states() { "$WALRUS" job ls "$@" | awk 'NR > 1 { print $1 ":" $3 }' | xargs; }
next() { dd iflag=nonblock bs=4096 count=1 status=none <&"$1" 2>/dev/null || echo none; }
# shellcheck disable=SC2317 # called by `refused`
say() { echo "$1" >>"$MNT/.jobs/jobs"; }

# ---- A listing names the worker, and the job that another one waits for.
"$WALRUS" group config default --ordered
printf '%s\n' a:hang a:next b:free | produce jobs
echo c:remind | produce --delay 30d jobs
exec 5<>"$MNT/.work/jobs"
expect "the first job" hang "$(next 5)"
expect "the states" "0:held 1:waiting 2:ready 3:later" "$(states jobs)"
expect "by key and state" "1:waiting" "$(states --key a --state ready,waiting jobs)"
"$WALRUS" job ls jobs | grep -q "pid $$ on $(uname -n) for " || fail "the worker: $("$WALRUS" job ls jobs)"
grep -qx "group.default.held_pid $$" "$MNT/.stat/jobs" || fail "the worker in .stat"
expect ".jobs" "$("$WALRUS" job ls --json jobs | sed 's/"taken_ns":[0-9]*//')" "$(sed 's/"taken_ns":[0-9]*//' "$MNT/.jobs/jobs")"

# ---- Bad input changes nothing.
refused "no jobs chosen" "$WALRUS" job cancel jobs
refused "no unfinished job" "$WALRUS" job cancel jobs 9
refused "running already" "$WALRUS" job run jobs 0
for command in cancel "cancel -1" "cancel 1 2" "stop 1"; do
    refused "Invalid argument" say "$command"
done
refused "out of range" say "cancel 9"
grep -q "9 is no unfinished job" "$MNT/.walrus/errors" || fail "no reason in .walrus/errors"

# ---- The holder loses a cancelled job, and goes on.
"$WALRUS" group config default --job-timeout none 2>&1 | grep -q "held already" || fail "no note about held jobs"
echo spare | "$WALRUS" produce jobs
expect "cancelling a job that is not held" "jobs: cancelled 1 job" "$("$WALRUS" job cancel jobs 4 2>&1)"
expect "cancelling" "jobs: cancelled 1 job" "$("$WALRUS" job cancel jobs 0 2>"$WORK/note")"
grep -q "job 0 was held by pid $$ on" "$WORK/note" || fail "the worker of a cancelled job: $(cat "$WORK/note")"
expect "a timeout while no job is held" "" "$("$WALRUS" group config default --job-timeout none 2>&1)"
if echo ack >&5 2>/dev/null; then fail "a cancelled job was acknowledged"; fi
expect "the next job of its key" next "$(next 5)"
echo ack >&5
say "run 3"
expect "peeking at a job that was made due" "free remind" "$(xargs <"$MNT/.peek/jobs")"
"$WALRUS" job run --delay 1h --key b jobs >/dev/null
expect "after rescheduling" "2:delayed 3:ready" "$(states jobs)"

# ---- A worker of a paused group waits, and wakes when the pause ends.
"$WALRUS" group pause default
expect "a paused group" none "$(next 5)"
expect "peeking in a paused group" remind "$(cat "$MNT/.peek/jobs")"
refused "is paused" "$WALRUS" consume jobs
grep -qx 'group.default.paused yes' "$MNT/.stat/jobs" || fail "the pause in .stat: $(cat "$MNT/.stat/jobs")"
exec 7<>"$MNT/.work/jobs"
if read -rt 0 -u 7; then fail "poll says that a paused group has a job"; fi
exec 6< <(exec timeout "$PATIENCE" dd bs=4096 count=1 status=none <&7)
blocked $!
"$WALRUS" group describe default | grep -q paused || fail "the pause in group describe"
"$WALRUS" group resume default
expect "after the pause" remind "$(cat <&6)"
expect "cancelling all" "jobs: cancelled 2 jobs" "$("$WALRUS" job cancel --all jobs)"
exec 5<&- 6<&- 7<&-

# ---- An entry that is leaving in pieces when the pause begins is consumed once.
printf '%s\n' abcdef next >>"$MNT/pieces"
python3 - "$MNT/pieces" "$WALRUS" <<'END' || fail "an entry in pieces during a pause"
import os, subprocess, sys
fd = os.open(sys.argv[1], os.O_RDONLY | os.O_NONBLOCK)
start = os.read(fd, 3)
subprocess.run([sys.argv[2], "group", "pause", "default"], check=True)
assert start + os.read(fd, 100) == b"abcdef\n"
subprocess.run([sys.argv[2], "group", "resume", "default"], check=True)
assert os.read(fd, 100) == b"next\n"
END

# ---- A worker does not retry a cancelled job, and does not wait for one that it has delayed.
printf '%s\n' bad good >>"$MNT/retried"
"$WALRUS" consume retried --retries 2 --backoff 1ms >/dev/null 2>&1 \
    --exec "tee -a '$WORK/runs' | grep -q good || { '$WALRUS' job cancel retried 0; false; }"
expect "runs with a cancelled job" "bad good" "$(xargs <"$WORK/runs")"
echo x >>"$MNT/waited"
"$WALRUS" consume waited --max-deliveries 3 --dead-letter failed --backoff 1h --exec false 2>/dev/null &
worker=$!
# shellcheck disable=SC2317 # called by `eventually`
is_delayed() { [ "$(states waited)" = 0:delayed ]; }
eventually is_delayed
"$WALRUS" job cancel waited 0 >/dev/null
wait "$worker" || fail "the worker of a cancelled job"

# ---- An idle worker without a daemon writes nothing, because a write makes it look again.
alone() { "$WALRUS" -D "$WORK/alone" "$@"; }
alone group create sorted --ordered
printf '%s\n' a:1 a:2 | alone produce --key-separator : jobs 2>/dev/null
alone job run -g sorted --delay 1h jobs 0 >/dev/null
alone consume -g sorted --exec : jobs
before=$(cksum <"$WORK/alone/queue.state")
alone consume -g sorted --exec : jobs
expect "the queue file after an idle look" "$before" "$(cksum <"$WORK/alone/queue.state")"

# ---- A forgotten -g, and a time beyond the retention, get a warning.
"$WALRUS" group create mail
"$WALRUS" topic create --retention age:1h letters
seq 2 >>"$MNT/letters"
"$WALRUS" consume -g mail -n 1 letters >/dev/null
"$WALRUS" job ls letters 2>&1 | grep -q "did you mean -g mail" || fail "no hint at the group"
"$WALRUS" job run -g mail --delay 1d letters 1 2>&1 | grep -q "may never run" || fail "no warning of the retention"

# ---- A listing shows the time that was asked for, not the second before it.
seq 200 >>"$MNT/timed"
tomorrow=$(date -u -d tomorrow +%FT%TZ)
"$WALRUS" job run --all --at "$tomorrow" timed >/dev/null
expect "the due times" "$tomorrow" "$("$WALRUS" job ls timed | grep -o '[-0-9]*T[:0-9]*Z' | sort -u)"

# ---- The columns are as wide as their content, and the table fits a terminal.
printf '%s\n' süß:short "$(printf %030d 0):$(printf %070d 0)" | produce wide
"$WALRUS" job run --delay 1h wide 0 >/dev/null
python3 - "$WALRUS" job ls wide <<'END' || fail "the layout of job ls"
import fcntl, os, struct, subprocess, sys, termios
heading, short, long = subprocess.check_output(sys.argv[1:], encoding="utf-8").splitlines()
assert heading.index("PAYLOAD") == short.index("short") == long.index("0" * 64 + "..."), (heading, short, long)
for width, line_count in (80, 4), (110, 3):
    master, slave = os.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", 24, width, 0, 0))
    subprocess.run(sys.argv[1:], stdout=slave, check=True)
    os.write(slave, b"end\n")
    with open(master, encoding="utf-8") as screen:
        lines = [line.rstrip("\n") for line in iter(screen.readline, "end\n")]
    assert len(lines) == line_count and max(map(len, lines)) == width and "due 2" in "".join(lines), lines
END

# ---- A buffer that ends in the middle of a number cancels no other job.
seq 20 >>"$MNT/many"
printf 'cancel 0\ncancel 12\ncancel 1' | dd bs=17 iflag=fullblock status=none >>"$MNT/.jobs/many"
printf 'cancel 19' >>"$MNT/.jobs/many"
expect "the jobs that are left" "$(seq 18 | grep -vx 12 | xargs)" "$(states many | sed 's/:ready//g')"
"$WALRUS" cursor set many 2 2>&1 | grep -q "2 finished jobs from 2 on will run again" || fail "a move revives jobs in silence"

# ---- A job waits for one on an earlier page, and a peek passes pages of jobs for later.
{ echo a:first; seq -f b:%g 17000; } | produce --delay 30d long
echo a:last | produce long
expect "across pages" "17001:waiting" "$(states --state ready,waiting long)"
expect "lines of .jobs" 17002 "$(wc -l <"$MNT/.jobs/long")"
"$WALRUS" job run long 16900 >/dev/null
"$WALRUS" group config default --unordered
expect "peeking" "16900 last" "$("$WALRUS" peek -n 5 long | xargs)"
finish
