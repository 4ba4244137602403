#!/bin/bash
# The standard input of a job: a pipe that never ends inside the entry, or a file with --stdin=file.
# shellcheck source=tests/tools/lib.sh
# shellcheck disable=SC2016,SC2119,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../lib.sh"
cd "$tmp" || exit 99

"$python" -c 'import os, random, sys; sys.stdout.buffer.write(random.Random(os.environ.get("WALRUS_TEST_SEED")).randbytes(3000000))' >large
add_large() { expect 0 "$WALRUS" produce --whole-file "$1" large; }
child_named() { pgrep -P "$1" -x "$2"; }
is_gone() { ! grep -qv '^[0-9]* (.*) Z' "/proc/$1/stat" 2>/dev/null; }

printf 'one\ntwo\n' | expect 0 "$WALRUS" produce small
expect 0 "$WALRUS" consume -n 1 --exec '[ -p /dev/stdin ] && cat /dev/stdin' small
out_has one
expect 0 "$WALRUS" consume --stdin=file --exec '[ -f /dev/stdin ] && cat - /dev/stdin' small
out_is <(printf 'two\ntwo\n')
expect 64 "$WALRUS" consume --stdin=socket --exec cat small
expect 64 "$WALRUS" consume --stdin=file small

# ---- sizes around those of a pipe
for size in 0 65536 65537 1048576 1048577 3000000; do
    head -c "$size" large >part
    expect 0 "$WALRUS" produce --whole-file sizes part
    expect 0 "$WALRUS" consume --exec '[ -p /dev/stdin ] && cat' sizes
    out_is part
done

# ---- a job that does not read blocks nothing
add_large unread
add_large unread
expect 69 "$WALRUS" consume --exec 'sleep 1000' --job-timeout 50ms unread
err_has "did not finish"
expect 0 "$WALRUS" consume --exec true unread
expect 1 "$WALRUS" peek unread

# ---- a process that the job leaves behind gets the rest, after the worker has exited
add_large behind
expect 0 "$WALRUS" consume --exec 'exec 3<&0; (until [ -e go ]; do sleep 0.02; done; cat <&3 >rest; touch got) &' behind
touch go
until_true test -e got || fail "the background process did not reach the end"
cmp rest large || fail "the background process got a part"

# Starts a job that reads only once the file `go` exists, and sets worker, guard, feeder and job.
start_slow_job() {
    rm -f go pid copy ended
    add_large "$1"
    "$WALRUS" consume --exec 'echo $$ >pid; until [ -e go ]; do sleep 0.02; done; cat >copy; touch ended' "$1" 2>err &
    worker=$!
    until_true test -s pid || fail "the job did not start"
    until_true child_named "$worker" job-feeder || fail "no feeder"
    until_true child_named "$worker" job-guard || fail "no guard"
    job=$(cat pid) guard=$(child_named "$worker" job-guard) feeder=$(child_named "$worker" job-feeder)
}

# ---- without worker and guard, the job still gets the whole entry
start_slow_job orphan
kill -9 "$guard" "$worker"
wait "$worker" 2>/dev/null
touch go
until_true test -e ended || fail "the job did not reach the end"
cmp copy large || fail "the job of a killed worker got a part"

# ---- without the feeder, the job is ended and the entry stays, with no delivery counted
start_slow_job starved
kill -9 "$feeder"
touch go
wait "$worker"
[ $? = 69 ] || fail "the worker did not fail"
err_has "was given back"
[ ! -e ended ] || fail "the job saw an end inside the entry"
expect 0 "$WALRUS" consume --exec '[ "$WALRUS_ENTRY_DELIVERY" = 1 ] && cat' starved
out_is large

# ---- without all three, the job waits
start_slow_job alone
kill -9 "$guard" "$worker"
wait "$worker" 2>/dev/null
kill -9 "$feeder" # a worker that saw this would end the job
until_true is_gone "$feeder"
touch go
waits_in_read() { [ -s copy ] && grep -q pipe "/proc/$(child_named "$job" cat)/wchan"; }
has_read_all() { [ -e ended ] || waits_in_read; }
until_true has_read_all || fail "the job does not read"
[ ! -e ended ] || fail "the job saw an end inside the entry"
kill -9 "$job" "$(child_named "$job" cat)"

finish
