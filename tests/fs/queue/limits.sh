#!/bin/bash
# A group's --max-running and --rate, as workers meet them on the mount and in `walrus consume`.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
export WALRUS_RETENTION=all
setup
export WALRUS_DATA_DIR=$DATA

# shellcheck disable=SC2317 # `eventually` calls it
condition() { "$WALRUS" group describe "$1" --json | grep -o '"condition": *"[a-z ]*"' | cut -d'"' -f4 | sort -u; }
settings() { "$WALRUS" group ls | sed -n "s/^$1 .*(log) *//p"; }

# ---- Without a daemon, the worker opens the log again for each token. That must not give it a new burst.
"$WALRUS" group create quick --rate 1/50ms
"$WALRUS" group create daily --rate 2/d
seq 4 | "$WALRUS" produce alone
expect "a worker without --follow waits for the rate" "1 2 3 4" "$("$WALRUS" consume -g quick --exec cat alone | xargs)"
expect "one burst" "1 2" "$("$WALRUS" consume -g daily --timeout 1s alone 2>"$WORK/note" | xargs)"
grep -q "wait for the --rate of group 'daily'; the next one can start in" "$WORK/note" || fail "no note: $(cat "$WORK/note")"

start -o retention=all
cd "$MNT" || exit 99

# ---- the flags
for rate in 10 0/s 1.5/s /s 10/ 10/0s 10/50d 10/parsec 5000000000/s; do
    refused "such as 10/s" "$WALRUS" group create g --rate "$rate"
done
refused "whole milliseconds" "$WALRUS" group create g --rate 1/1us
"$WALRUS" group create g
for pair in 10/s=10/s 10/1s=10/s 5/min=5/m 500/15m=500/15m 1/0.5s=1/500ms 3/10s=3/10s; do
    "$WALRUS" group config g --rate "${pair%=*}"
    expect "--rate ${pair%=*}" "rate=${pair#*=}" "$(settings g)"
done
"$WALRUS" group config g rate=none max-running=1
expect "settings" "max-running=1" "$(settings g)"

# ---- The end of a worker frees its place for another partition. A poll and a read wait for that.
"$WALRUS" topic create --partitions 2 parts
echo a >>parts/0
printf 'b\nc\nd\n' >>parts/1
python3 - <<'PY' || fail "waiting on .work"
import faulthandler, os, select, subprocess

faulthandler.dump_traceback_later(100, exit=True)
def config(*words): subprocess.run([os.environ['WALRUS'], 'group', 'config', 'g', *words], check=True)
def must_wait(fd):
    try: raise AssertionError(os.read(fd, 100))
    except BlockingIOError: assert not select.select([fd], [], [], 0)[0]
def take(fd):
    while True:
        select.select([fd], [], [])
        try: return os.read(fd, 100)
        except BlockingIOError: pass

first = os.open('.work/@g/parts/0', os.O_RDWR)
second = os.open('.work/@g/parts/1', os.O_RDWR | os.O_NONBLOCK)
assert os.read(first, 100) == b'a\n'
must_wait(second)
os.close(first)
assert take(second) == b'b\n'
os.write(second, b'ack\n')
config('--rate', '1/h')
assert take(second) == b'c\n'
os.write(second, b'ack\n')
must_wait(second)
config('--rate', '1/200ms')
os.set_blocking(second, True)
assert os.read(second, 100) == b'd\n'
PY

# ---- A worker that waits for a place is "limited", and goes on when the limit is raised.
"$WALRUS" group config g --rate none
seq 3 >>./jobs
exec 5<>.work/@g/jobs
read -r job <&5
"$WALRUS" consume -g g --follow --served -n 2 --exec cat jobs >"$WORK/done" 5>&- &
worker=$!
"$WALRUS" group create other
"$WALRUS" topic rm parts
eventually prints limited condition g
expect "another group is free" "1 2 3" "$("$WALRUS" consume -g other jobs | xargs)"
expect "nothing ran" "" "$(cat "$WORK/done")"
"$WALRUS" group config g --max-running 2
wait "$worker"
expect "after the raise" "1 2 3" "$job $(xargs <"$WORK/done")"
exec 5>&-

# ---- The topics share the limits, and a token that comes between two takes still goes to the most urgent job.
"$WALRUS" group create ranked --rate 1/2ms
for topic in urgent normal bulk; do seq 150 | sed "s/.*/$topic/" | "$WALRUS" produce $topic; done
expect "priorities" "urgent normal bulk" "$("$WALRUS" consume -g ranked urgent normal bulk | uniq | xargs)"
expect "the rate is used up on another topic" "" "$("$WALRUS" consume -g daily --timeout 100ms bulk 2>"$WORK/note")"
grep -q "wait for the --rate" "$WORK/note" || fail "no note after the log was opened again"

cd / && stop
finish
