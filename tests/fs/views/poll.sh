#!/bin/bash
# .follow, .peek, and poll, select and epoll on what can wait.
. "$(dirname "$0")/../waits.sh"
export WALRUS_RETENTION=all # it reads topics again
setup
start
cd "$MNT" || exit 99

# --- .peek: what comes next, and the cursor stays ---
seq 10 >numbers
expect "peek" "1 2 3" "$(head -n3 .peek/numbers | xargs)"
expect "take" 1 "$(head -n1 .drain/numbers)"
expect "peek on" "2 10" "$(head -n1 .peek/numbers) $(tail -n1 .peek/numbers)"
expect "peek all" 9 "$(wc -l <.peek/numbers)"
expect "unmoved" 2 "$(head -n1 .drain/numbers)"
mkdir .peek/@watch
expect "peek of a group" "1" "$(head -n1 .peek/@watch/numbers)"
expect "no cursor made by it" "1" "$(head -n1 .drain/@watch/numbers)"
refused "Operation not permitted" dd of=.peek/numbers if=/dev/null conv=notrunc status=none
refused "No such file" cat .peek/@wach/numbers
expect "none" "" "$(: >empty && cat .peek/empty)"

# --- .follow: from the end on, by several, consuming nothing ---
pids=()
for reader in 1 2 3; do
    timeout "$PATIENCE" head -n3 .follow/numbers >"$WORK/followed.$reader" &
    pids+=($!)
done
blocked "${pids[@]}"
echo eleven >>numbers
printf 'numbers\ttwelve\nnumbers\tthirteen\nCOMMIT\n' >.batch
wait "${pids[@]}"
for reader in 1 2 3; do
    expect "follower $reader" "eleven twelve thirteen" "$(xargs <"$WORK/followed.$reader")"
done
expect "nothing consumed" 3 "$(head -n1 .drain/numbers)"
: >gone
timeout "$PATIENCE" cat .follow/gone >"$WORK/got" &
pids=($!)
blocked $!
echo last >>gone
rm gone
wait "${pids[@]}" || fail "following a topic that is deleted"
expect "what was in it" last "$(cat "$WORK/got")"
cat .follow/numbers &
blocked $!
kill $!
wait $!
expect "a signal ends it" 143 $?

# --- poll, select, epoll ---
# The polls have no time limits of their own, because a poll that times out looks once more, and so hides a lost wake-up.
python3 - <<'PY' || fail "polls"
import errno, faulthandler, os, select, subprocess, threading
from support.checks import PATIENCE_SECONDS, await_step
faulthandler.dump_traceback_later(PATIENCE_SECONDS, exit=True)
RD = os.O_RDONLY
def append(topic, data):
    with open(topic, 'ab') as out:
        out.write(data)
def polled(f, ms, events=select.POLLIN):
    p = select.poll()
    p.register(f, events)
    return [e for _, e in p.poll(ms)]
def is_polling():
    with open(f'/proc/self/task/{main}/wchan') as w:
        place = w.read()
    return 'poll' in place or 'select' in place
class later(threading.Thread):
    """Does it from another thread once this one is asleep in a poll, or has got past it."""
    def __init__(self, what):
        super().__init__()
        self.what, self.is_past = what, False
        self.start()
    def run(self):
        await_step(lambda: self.is_past or is_polling(), 'the main thread polls')
        self.what()
    def join(self):
        self.is_past = True
        super().join()
main = threading.get_native_id()
WAYS = (lambda t: append(t, b'more\n'),
        lambda t: subprocess.run(['tee', '-a', t], input=b'more\n', stdout=subprocess.DEVNULL, check=True),
        lambda t: open('.batch', 'wb').write(b'%s\tmore\nCOMMIT\n' % t.encode()))
for name in ('plain', '.follow/plain', '.consume/plain'):
    append('plain', b'first\n')
    f = os.open(name, RD)
    if name == 'plain':
        assert polled(f, 0) == [select.POLLIN]
        assert os.read(f, 1000).endswith(b'first\n')
        # Until it is found, the end is no reason to wait: socat and others then read it, and stop.
        assert polled(f, 0) == [select.POLLIN]
        assert os.read(f, 1000) == b''
    elif name == '.consume/plain':
        while polled(f, 0):
            assert os.read(f, 3) # in pieces
    for way in WAYS:
        assert polled(f, 0) == [], name
        thread = later(lambda: way('plain'))
        assert polled(f, None) == [select.POLLIN], name
        thread.join()
        assert os.read(f, 1000) == b'more\n'
        if name == 'plain':
            assert os.read(f, 1000) == b''
    assert select.select([f], [], [], 0) == ([], [], [])
    with select.epoll() as e:
        e.register(f, select.EPOLLIN)
        assert e.poll(0) == []
        thread = later(lambda: append('plain', b'again\n'))
        assert e.poll() == [(f, select.EPOLLIN)]
        thread.join()
        assert os.read(f, 1000) == b'again\n'
        if name == 'plain':
            assert os.read(f, 1000) == b''
        assert e.poll(0) == []
    os.close(f)
# Edge-triggered: asked once, then an event for each time that something came after all was read (Go's and Rust's runtimes).
for name in ('edge', '.follow/edge', '.consume/edge'):
    open('edge', 'ab').close()
    f = os.open(name, RD | (os.O_NONBLOCK if name != 'edge' else 0))
    def read_all():
        try:
            while os.read(f, 1000):
                pass
        except BlockingIOError:
            pass
    with select.epoll() as e:
        e.register(f, select.EPOLLIN | select.EPOLLET)
        e.poll(0)
        read_all()
        for way in WAYS:
            e.poll(0) # the kernel may tell once more of what was read already
            thread = later(lambda: way('edge'))
            assert e.poll() == [(f, select.EPOLLIN)], (name, 'edge-triggered')
            thread.join()
            read_all()
    os.close(f)
# Two who wait for one entry: one gets it, and the other waits on.
for t in ('.consume/pair',):
    open('pair', 'wb').close()
    files = [os.open(t, RD | os.O_NONBLOCK) for _ in range(2)]
    thread = later(lambda: append('pair', b'one\n'))
    ready, _, _ = select.select(files, [], [])
    thread.join()
    assert ready
    got = []
    for f in files:
        try:
            got.append(os.read(f, 100))
        except BlockingIOError:
            got.append(None)
    assert sorted(got, key=str) == sorted([b'one\n', None], key=str), got
    assert select.select(files, [], [], 0)[0] == []
# The deletion of a topic wakes, too: there is its end.
for t in ('.consume/doomed', '.follow/doomed', 'doomed'):
    open('doomed', 'wb').close()
    f = os.open(t, RD)
    if t == 'doomed':
        assert os.read(f, 1) == b''
    thread = later(lambda: os.unlink('doomed'))
    assert polled(f, None) == [select.POLLIN], t
    thread.join()
    assert os.read(f, 100) == b''
    os.close(f)
# Writing never waits, and what cannot wait is always ready.
f = os.open('plain', os.O_WRONLY | os.O_APPEND)
assert polled(f, 0, select.POLLOUT) == [select.POLLOUT]
for t in ('.drain/plain', '.peek/plain', '.batch'):
    assert polled(os.open(t, RD), 0) == [select.POLLIN], t
# O_NONBLOCK at the end of .follow.
f = os.open('.follow/plain', RD | os.O_NONBLOCK)
try:
    os.read(f, 100)
    raise SystemExit('a read at the end of .follow returned')
except BlockingIOError:
    pass
append('plain', b'so\n')
assert os.read(f, 100) == b'so\n'
# It is a file of its own: what was read since the open can be read again.
assert os.pread(f, 100, 1) == b'o\n'
PY
expect "socat ends at the end" "$(cat plain)" "$(timeout "$PATIENCE" socat -u OPEN:plain,rdonly STDOUT)"

# --- a mount that is taken away while somebody polls: told, so that the daemon can end ---
cd / || exit 99
python3 - "$MNT" <<'PY' &
import errno, os, select, sys
files = []
for t in ('.consume/plain', '.follow/plain'):
    files.append(os.open(os.path.join(sys.argv[1], t), os.O_RDONLY | os.O_NONBLOCK))
    try:
        while os.read(files[-1], 4096):
            pass
    except BlockingIOError:
        pass
for f in files:
    p = select.poll()
    p.register(f, select.POLLIN)
    (_, events), = p.poll(60000)
    assert events & select.POLLHUP, events
PY
poller=$!
blocked $poller
fusermount3 -u -z "$MNT" || fail "lazy unmount"
wait $poller || fail "who polls a mount that has gone"
wait "$DAEMON"
expect "exit code of the daemon when all have gone" 0 $?
DAEMON=
finish
