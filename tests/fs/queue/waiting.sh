#!/bin/bash
# .consume: reads that wait for an entry. Woken by whatever appends, and ended by signals and deletions.
. "$(dirname "$0")/../waits.sh"
export WALRUS_RETENTION=all # it reads topics again
setup
start
cd "$MNT" || exit 99

# --- woken, however the entry arrives ---
: >orders
for way in 'echo one >>orders' 'echo one | tee -a orders >/dev/null' "printf 'orders\tone\nCOMMIT\n' >.batch" \
    'dd if=/dev/stdin of=orders oflag=append,sync conv=notrunc status=none <<<one'; do
    timeout "$PATIENCE" head -n1 .consume/orders >"$WORK/got" &
    blocked $!
    bash -c "$way"
    wait $! || fail "head -n1 after $way"
    expect "woken by $way" one "$(cat "$WORK/got")"
done
expect "nothing taken beyond that" "" "$(cat .drain/orders)"

# --- what is there comes at once, one entry a read, and none that was not asked for ---
seq 10 >numbers
expect "head -n1" 1 "$(head -n1 .consume/numbers)"
read -r line <.consume/numbers
expect "read -r" 2 "$line"
expect "head -n3" "3 4 5" "$(head -n3 .consume/numbers | xargs)"
expect "dd" "6" "$(dd if=.consume/numbers bs=100 count=1 status=none)"
expect "dash" 7 "$(dash -c 'read -r line <.consume/numbers; echo $line')"
expect "xargs" "8 9" "$(head -n2 .consume/numbers | xargs -n1 -P2 echo | sort | xargs)"
socat -u OPEN:.consume/numbers,rdonly STDOUT >"$WORK/got" &
eventually grep -qx 10 "$WORK/got"
blocked $!
kill $!
wait $!
expect "socat" 10 "$(cat "$WORK/got")"
cat .consume/numbers >"$WORK/got" &
blocked $!
kill $!
wait $!
expect "a signal ends cat" 143 $?
expect "and it got nothing" "" "$(cat "$WORK/got")"

# --- O_NONBLOCK ---
python3 - <<'PY' || fail "O_NONBLOCK"
import errno, os
def reads(f, size=100):
    try:
        return os.read(f, size)
    except OSError as e:
        return errno.errorcode[e.errno]
f = os.open('.consume/numbers', os.O_RDONLY | os.O_NONBLOCK)
assert reads(f) == 'EAGAIN'
with open('numbers', 'ab') as out:
    out.write(b'eleven\ntwelve\n')
assert [reads(f, 4), reads(f), reads(f), reads(f)] == [b'elev', b'en\n', b'twelve\n', 'EAGAIN']
g = os.open('.consume/numbers', os.O_RDONLY)
os.set_blocking(g, False)
assert reads(g) == 'EAGAIN', 'set later, as for a pipe'
os.close(f)
os.close(g)
for flags in (os.O_WRONLY, os.O_RDONLY | os.O_TRUNC):
    try:
        os.open('.consume/numbers', flags)
        raise SystemExit('opened for writing')
    except PermissionError:
        pass
PY

# --- nothing new in the topic, but whoever was in the middle of an entry is not any more: he has gone, or taken the rest ---
for way in 'os.close(claimant)' 'os.read(claimant, 100)'; do
    printf 'first\nsecond\n' >claimed
    mkfifo "$WORK/go"
    python3 -c "
import os
claimant = os.open('claimed', os.O_RDONLY | os.O_NONBLOCK)
assert os.read(claimant, 3) == b'fir'
open('$WORK/go').read()
$way
open('$WORK/go').read()" &
    claimant=$!
    exec 6>"$WORK/go"
    timeout "$PATIENCE" head -n1 .consume/claimed >"$WORK/got" 6>&- &
    blocked $!
    exec 6>&-
    wait $! || fail "a reader that waits for $way"
    : >"$WORK/go"
    wait $claimant || fail "who was in the middle of it: $way"
    [[ "$way $(cat "$WORK/got")" =~ close.*first|read.*second ]] || fail "after $way it got '$(cat "$WORK/got")'"
    rm claimed "$WORK/go"
done

# --- a reader that goes while it waits loses nothing ---
for signal in INT TERM KILL; do
    # -I: does not look for modules here, so that its first request to the mount comes after SIGINT, which a shell's job ignores, ends it.
    python3 -I -c "
import os, signal
signal.signal(signal.SIGINT, signal.SIG_DFL)
os.read(os.open('.consume/numbers', os.O_RDONLY), 100)" 2>/dev/null &
    blocked $!
    kill -$signal $!
    wait $! 2>/dev/null
    status=$?
    expect "ended by SIG$signal" $((128 + $(kill -l $signal))) $status
    echo "after $signal" >>numbers
    expect "kept for the next" "after $signal" "$(head -n1 .consume/numbers)"
done
python3 -I - <<'PY' &
import os, signal
class Alarm(Exception): pass
def on_alarm(*_): raise Alarm
signal.signal(signal.SIGALRM, on_alarm)
f = os.open('.consume/numbers', os.O_RDONLY)
try:
    os.read(f, 100)
    raise SystemExit('a read that nobody answers returned')
except Alarm:
    pass
with open('numbers', 'ab') as out:
    out.write(b'then\n')
assert os.read(f, 100) == b'then\n'
PY
blocked $!
kill -ALRM $!
wait $! || fail "EINTR"

# --- a signal that comes before the daemon has seen the request, here because it is stopped, ends the wait, too ---
python3 - "$(serving_process)" <<'PY' || fail "a signal that came too early"
import fcntl, os, signal, sys
from support.checks import PATIENCE_SECONDS, poll, wait_until
daemon = int(sys.argv[1])
def state(path):
    with open(f'/proc/{path}/stat') as file:
        return file.read().rpartition(')')[2].split()[0]
open('early', 'a').close()
holder = os.open('early', os.O_RDWR | os.O_APPEND)
fcntl.flock(holder, fcntl.LOCK_EX)
reader = os.open('.consume/early', os.O_RDONLY)
other = os.open('early', os.O_RDWR | os.O_APPEND)
hung = []
for wait in (lambda: os.read(reader, 100), lambda: fcntl.flock(other, fcntl.LOCK_EX)):
    begin, go = os.pipe()
    pid = os.fork()
    if pid == 0:
        os.close(holder)
        os.read(begin, 1)
        wait()
        os._exit(0)
    os.kill(daemon, signal.SIGSTOP)
    wait_until(lambda: all(state(f'{daemon}/task/{thread}') == 'T' for thread in os.listdir(f'/proc/{daemon}/task')),
               'the daemon has stopped')
    os.write(go, b'x')
    wait_until(lambda: any(word in open(f'/proc/{pid}/wchan').read() for word in ('fuse', 'request_wait')),
               'the child waits')
    os.kill(pid, signal.SIGTERM)
    wait_until(lambda: state(pid) in 'DZ', 'the child has taken the signal')
    os.kill(daemon, signal.SIGCONT)
    if not poll(lambda: os.waitpid(pid, os.WNOHANG)[0], PATIENCE_SECONDS):
        hung.append(pid)
with open('early', 'a') as out: # so that they end after all
    out.write('x\n')
os.close(holder)
assert not hung, f'not even SIGKILL would end {hung}'
os.unlink('early')
PY

# --- workers that compete, some killed while they wait: each entry goes to exactly one, none is lost ---
: >work
pids=()
for worker in 1 2 3 4 5 6; do
    (while read -r line; do echo "$line"; done <.consume/work) >"$WORK/worker.$worker" &
    pids+=($!)
done
seq 1 500 >>work
eventually has_lines 500 "$WORK"/worker.{1..6}
blocked "${pids[@]}"
kill -9 "${pids[@]:0:3}"
wait "${pids[@]:0:3}" 2>/dev/null
seq 501 1000 >>work
eventually has_lines 1000 "$WORK"/worker.{1..6}
expect "nothing left" 0 "$(cat .drain/work | wc -l)"
kill "${pids[@]:3}"
wait "${pids[@]}" 2>/dev/null
expect "each once" "$(seq 1000 | md5sum)" "$(cat "$WORK"/worker.? | sort -n | md5sum)"

# --- a topic that is deleted: end of file, after what was in it; a group: an error ---
echo last >gone
cat .consume/gone >"$WORK/got" &
blocked $!
rm gone
wait $! || fail "cat of a deleted topic"
expect "what was in it" last "$(cat "$WORK/got")"
exec 5<.consume/work
echo unread >>work
rm work
read -r line <&5
expect "read after the deletion" unread "$line"
read -r line <&5 && fail "there is no more"
exec 5<&-
mkdir .consume/@team
LC_ALL=C cat .consume/@team/orders >"$WORK/got" 2>"$WORK/said" &
eventually has_lines 4 "$WORK/got"
blocked $!
rmdir .consume/@team
wait $! && fail "cat for a deleted group"
expect "what it got" "one one one one" "$(xargs <"$WORK/got")"
grep -q "Stale file handle" "$WORK/said" || fail "cat for a deleted group said $(cat "$WORK/said")"

# --- a wait ends when the mount is taken out of the tree: lazily, and by force ---
cat .consume/orders >/dev/null 2>&1 &
reader=$!
blocked $reader
cd /
fusermount3 -u -z "$MNT"
wait $reader && fail "a reader that waits when the mount goes"
wait "$DAEMON"
expect "exit code after a lazy unmount" 0 $?
DAEMON=
start
if has_root; then
    cat "$MNT/.consume/orders" >/dev/null 2>&1 &
    reader=$!
    blocked $reader
    umount -f "$MNT" 2>/dev/null # "busy", but it cuts the connection
    wait $reader && fail "a reader that waits when the connection is cut"
    wait "$DAEMON"
    expect "exit code after a forced unmount" 0 $?
    DAEMON=
    fusermount3 -u -z -q "$MNT"
    start
fi
cd "$MNT" || exit 99

# --- the end of the session ends them ---
cat .consume/orders >/dev/null 2>&1 &
reader=$!
blocked $reader
cd /
kill -TERM "$DAEMON"
wait "$DAEMON"
expect "exit code after SIGTERM" 0 $?
DAEMON=
wait $reader && fail "a reader that waits at the end"
start
[ "$(cat "$MNT/.drain/numbers" | wc -l)" = 0 ] || fail "cursor after a remount"
finish
