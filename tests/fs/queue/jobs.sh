#!/bin/bash
# consume --exec with jobs that hang, have children, or kill their worker.
# shellcheck disable=SC2016 # the job's shell expands the commands
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
export WALRUS_RETENTION=all
setup
start -o sync=each
export WALRUS_DATA_DIR=$DATA
cd "$WORK" || exit 99

waiting() {
    xargs <"$MNT/.peek/$1"
}
# shellcheck disable=SC2317 # called by `eventually`
is_waiting() {
    [ "$(waiting "$1")" = "$2" ]
}

# Each process of this job holds a shared lock. One leaves the session, one the environment, and one ignores SIGTERM.
cat >family <<'SCRIPT'
exec 9>lock
flock -s 9
(setsid sleep 600 &)
env -i sleep 600 &
sh -c 'trap "" TERM; touch began; sleep 600' &
wait
SCRIPT

# ---- However the worker ends, the next one starts only after every process of the job is gone.
for signal in TERM HUP KILL; do
    rm -f began
    echo one >>"$MNT/$signal"
    "$WALRUS" consume --kill-after 50ms --exec 'sh family; true' $signal 2>message &
    worker=$!
    eventually test -e began
    "$WALRUS" consume --follow -n 1 --exec 'flock -n lock echo "$WALRUS_ENTRY_DELIVERY"' $signal >delivery &
    next=$!
    kill -s $signal $worker
    wait $worker 2>/dev/null
    expect "the signal that ended the worker" $signal "$(kill -l $?)"
    wait $next || fail "SIG$signal: the job ran twice at once"
    expect "only a kill counts as a delivery (SIG$signal)" "$([ $signal = KILL ] && echo 2 || echo 1)" "$(cat delivery)"
done

# ---- A failed job leaves no process behind, and a successful one may.
echo one >>"$MNT/left"
rm -f began
"$WALRUS" consume --kill-after 50ms --exec 'sh family & until [ -e began ]; do sleep 0.01; done; false' left 2>/dev/null
expect "a failed job" 69 $?
flock -n lock true || fail "a process of the failed job still runs"
"$WALRUS" consume --exec 'exec 9>lock; flock 9; sleep 600 & echo $! >pid' left
flock -n lock true && fail "the background process of a successful job was ended"
kill "$(cat pid)"

# ---- --stop-timeout lets the job finish, and no further job starts.
printf 'a\nb\n' >>"$MNT/finish"
rm -f began
"$WALRUS" consume --follow --stop-timeout 10m --exec 'touch began; until [ -e go ]; do sleep 0.01; done' finish 2>message &
worker=$!
eventually test -e began
kill $worker
eventually grep -q 'waiting up to' message
touch go
wait $worker
expect "after the job" "143 b" "$? $(waiting finish)"
rm began
"$WALRUS" consume --stop-timeout 10ms --exec 'touch began; sleep 600' finish 2>message &
worker=$!
eventually test -e began
kill $worker
wait $worker
expect "a job that outlasts --stop-timeout" "143 b" "$? $(waiting finish)"

# ---- --job-timeout fails a job, even one that reads no input and exits with 0 on SIGTERM.
seq -s ' ' 100000 >>"$MNT/slow"
"$WALRUS" consume --job-timeout 100ms --exec 'trap "exit 0" TERM; sleep 600 & wait' slow 2>message
expect "a job that times out" 69 $?
grep -q 'given back: the command did not finish within 100ms (--job-timeout)' message || fail "said: $(cat message)"
"$WALRUS" group create hasty --job-timeout 50ms --dead-letter late
"$WALRUS" consume -g hasty --exec 'sleep 600' slow 2>message || fail "the group's timeout: $(cat message)"
same "the dead letter" "$MNT/slow" "$MNT/late"

# ---- Deliveries are counted across workers and across a kill of the daemon.
printf 'poison\nfails\ngood\n' >>"$MNT/poison"
work() {
    "$WALRUS" consume --max-deliveries 2 --dead-letter dead poison \
        --exec 'read -r job; echo "$job:$WALRUS_ENTRY_DELIVERY" >>trace; [ $job != poison ] || kill -9 $PPID; [ $job = good ]'
} 2>message
work
eventually is_waiting poison "poison fails good"
crash
fusermount3 -u -z "$MNT"
start -o sync=each
work
eventually is_waiting poison "poison fails good"
work || fail "the last worker: $(cat message)"
expect "deliveries" "poison:1 poison:2 fails:1 fails:2 good:1" "$(xargs <trace)"
expect "dead letters" "poison fails" "$(xargs <"$MNT/dead")"
"$WALRUS" group describe @default | grep -q 'dead letters: 2$' || fail "described: $("$WALRUS" group describe default)"

# ---- Options that cannot work are refused before anything is taken.
for options in '--max-deliveries 2 --exec true' '--job-timeout 1s' '--stop-timeout 1s' '--exec true --job-timeout 50d' \
    '--exec true --dead-letter .x' '--dead-letter x'; do
    # shellcheck disable=SC2086
    "$WALRUS" consume $options finish 2>/dev/null
    expect "$options" "64 b" "$? $(waiting finish)"
done

# ---- On a terminal a job can prompt. With --stop-timeout, Ctrl-C spares the job, and a second one ends it.
seq 3 >>"$MNT/prompt"
timeout 100 python3 - <<'PY' || fail "on a terminal"
import os, pty, signal

def run(options, job, *dialog):
    pid, terminal = pty.fork()
    if pid == 0:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        os.execl(os.environ['WALRUS'], 'walrus', 'consume', *options.split(), '--exec', job, 'prompt')
    screen = b''
    for shown, answer in dialog:
        while shown not in screen:
            screen += os.read(terminal, 1000)
        answer(terminal)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])

def keys(text):
    return lambda terminal: os.write(terminal, text)

assert run('-n 1', 'echo ready; read -r word </dev/tty; [ "$word" = yes ]', (b'ready', keys(b'yes\n'))) == 0
assert run('', 'sleep 600 & echo ready; wait', (b'ready', keys(b'\x03'))) == -signal.SIGINT
job = 'echo ready; until [ -e proceed ]; do sleep 0.01; done'
assert run('--stop-timeout 10m', job, (b'ready', keys(b'\x03')), (b'waiting up to', keys(b'\x03'))) == -signal.SIGINT
assert run('--stop-timeout 10m', job, (b'ready', keys(b'\x03')),
           (b'waiting up to', lambda _: open('proceed', 'w').close())) == -signal.SIGINT
PY
expect "after the terminal" 3 "$(waiting prompt)"
finish
