#!/bin/bash
# .consume opened for reading and writing: an entry is its reader's until it says `ack`, and comes back if it goes without.
. "$(dirname "$0")/../waits.sh"
export WALRUS_RETENTION=all
setup
chmod 755 "$WORK"
start -o allow_other
cd "$MNT" || exit 99

# --- in a shell ---
seq 10 >jobs
exec 5<>.consume/jobs
read -r job <&5
expect "first" 1 "$job"
expect "others meanwhile" 2 "$(head -n1 .consume/jobs)"
echo ack >&5 || fail "ack"
read -r job <&5
expect "next" 3 "$job"
exec 5<&-
# The kernel tells of the last close in its own time.
eventually prints 3 head -n1 .peek/jobs
expect "closed without" 3 "$(head -n1 .consume/jobs)"
expect "in dash" "4 5" "$(dash -c 'exec 5<>.consume/jobs; read -r a <&5; echo ack >&5; read -r b <&5; printf ack >&5; echo $a $b')"
expect "on" 6 "$(head -n1 .consume/jobs)"
refused "Operation not permitted" bash -c 'echo ack >.consume/jobs'
refused "Operation not permitted" bash -c 'echo ack >>.consume/jobs'

# --- stdio seeks between reading and writing, as C wants it, and reads at the beginning of a block for that ---
if has_tool cc; then
    cat >"$WORK/stdio.c" <<'C'
#include <stdio.h>
int main(void)
{
    char job[100];
    FILE *jobs = fopen(".consume/stdio", "r+");
    for (int i = 0; i < 5 && fgets(job, sizeof job, jobs) != NULL; i++) {
        fseek(jobs, 0, SEEK_CUR);
        fputs("ack\n", jobs);
        fseek(jobs, 0, SEEK_CUR);
        fputs(job, stdout);
    }
    return 0;
}
C
    seq 20 >stdio
    cc -o "$WORK/stdio" "$WORK/stdio.c" || fail "cannot build a worker"
    expect "stdio gets each" "1 2 3 4 5" "$(timeout "$PATIENCE" "$WORK/stdio" | xargs)"
    expect "and no other is gone" 6 "$(head -n1 .drain/stdio)"
fi

# --- several in one, ends, errors ---
timeout "$PATIENCE" python3 - <<'PY' || fail "acknowledging"
import errno, os, select, subprocess, sys
from support.checks import wait_until
RW = os.O_RDWR
def fill(topic, *entries):
    with open(topic, 'ab') as out:
        out.write(b''.join(b'%s\n' % e for e in entries))
def position(path):
    with open(path) as f:
        return int(f.read())
def fails(number, call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        assert e.errno == number, e
    else:
        raise AssertionError('no error')
fill('t', *[b'%d' % i for i in range(20)])
f, g = os.open('.consume/t', RW), os.open('.consume/t', RW)
assert (os.read(f, 100), os.read(g, 100), os.read(f, 100)) == (b'0\n', b'1\n', b'2\n'), 'two readers get different ones'
assert os.write(f, b'ack\n') == 4   # both that it has read
fails(errno.ENODATA, os.write, f, b'ack')
with open('.walrus/errors') as errors:
    assert '.consume/t: ack: no entry was read' in errors.read().splitlines()[-1]
fails(errno.ENODATA, os.write, f, b'nack')
fails(errno.EINVAL, os.write, f, b'acknowledge')
assert os.read(f, 100) == b'3\n'
os.close(f)                          # gives 3 back, and only that
def first_peeked():
    with open('.peek/t', 'rb') as peek:
        return peek.readline()
wait_until(lambda: first_peeked() == b'3\n', 'the close has given its entry back')
h = os.open('.consume/t', RW)
assert os.read(h, 100) == b'3\n'
assert os.read(h, 100) == b'4\n'
os.write(h, b'ack')
os.write(g, b'ack')
os.close(g)
# In pieces, with the position that the acknowledgement moves.
assert (os.read(h, 1), os.read(h, 1)) == (b'5', b'\n')
os.write(h, b'ack\n')
assert os.read(h, 100) == b'6\n'
os.write(h, b'ack\n')
# close(2) of a duplicate and of a child's copy sends FLUSH, which acknowledges nothing and gives nothing back.
assert os.read(h, 100) == b'7\n'
os.close(os.dup(h))
subprocess.run(['true'], pass_fds=[h], check=True)
other = os.open('.consume/t', RW | os.O_NONBLOCK)
assert os.read(other, 100) == b'8\n'
os.write(h, b'ack')
os.write(other, b'ack')
# A waiting reader gets what is given back.
k = os.open('.consume/t', RW)
for i in range(9, 20):
    assert os.read(k, 100) == b'%d\n' % i
fails(errno.EAGAIN, os.read, other, 100)
assert not select.select([other], [], [], 0)[0]
os.close(k)
assert select.select([other], [], [])[0]
assert os.read(other, 100) == b'9\n'
# The cursor is moved: what was taken is the taker's no more.
with open('.cursor/t', 'w') as c:
    c.write('begin')
fails(errno.ERANGE, os.write, other, b'ack')
with open('.walrus/errors') as errors:
    assert '.consume/t: ack: the cursor was moved' in errors.read().splitlines()[-1]
assert os.read(other, 100) == b'0\n'
os.write(other, b'ack')
# nack gives back all that the descriptor holds, and a later ack does not cover it.
fill('n', b'a', b'b', b'c')
n = os.open('.consume/n', RW)
assert (os.read(n, 100), os.read(n, 100)) == (b'a\n', b'b\n')
os.write(n, b'nack\n')
fails(errno.ENODATA, os.write, n, b'ack')
assert os.read(n, 100) == b'a\n'
os.write(n, b'ack')
assert position('.cursor/n') == 1
# Words as people type them, and a newline in a write of its own.
fill('w', *[b'%d' % i for i in range(7)])
w = os.open('.consume/w', RW)
for i, writes in enumerate([[b'ACK\r\n'], [b'\xef\xbb\xbfack\n'], [b' Ack \r'], [b'ack\n\n'], [b'ack', b'\n']]):
    assert os.read(w, 100) == b'%d\n' % i
    for word in writes:
        assert os.write(w, word) == len(word)
assert os.read(w, 1) == b'5'
os.write(w, b'\n')
assert os.read(w, 100) == b'\n'
os.write(w, b'NACK \r\n')
assert os.read(w, 100) == b'5\n'
# The group is removed.
os.mkdir('.consume/@g')
m = os.open('.consume/@g/t', RW)
assert os.read(m, 100) == b'0\n'
os.rmdir('.consume/@g')
fails(errno.ESTALE, os.write, m, b'ack')
fails(errno.ESTALE, os.read, m, 100)
PY

# --- workers that are killed in the middle: their entries go to others, and each is done ---
cat >"$WORK/worker.py" <<'PY'
import os, signal, sys
f = os.open('.consume/work', os.O_RDWR)
with open(sys.argv[1], 'ab', buffering=0) as done:
    while True:
        entry = os.read(f, 1000)
        if sys.argv[2] == 'stuck':
            os.write(1, b'took\n')
            signal.pause()
        done.write(entry)
        os.write(f, b'ack\n')
PY
: >work
pids=()
for worker in 1 2 3; do
    python3 "$WORK/worker.py" "$WORK/done.stuck" stuck >"$WORK/took.$worker" &
    pids+=($!)
done
seq 3 >>work
eventually has_lines 3 "$WORK"/took.{1,2,3}
expect "three have taken one each" 3 "$(cat "$WORK"/took.? | wc -l)"
expect "nobody else gets them" "" "$(cat .peek/work | head -n0)$(dd if=.consume/work iflag=nonblock bs=100 count=1 status=none 2>/dev/null)"
kill -9 "${pids[@]}"
wait "${pids[@]}" 2>/dev/null
pids=()
: >"$WORK/done.1"
for worker in 1 2; do
    python3 "$WORK/worker.py" "$WORK/done.$worker" works &
    pids+=($!)
done
seq 4 200 >>work
eventually has_lines 200 "$WORK"/done.{1,2}
expect "all done, each once" "$(seq 200)" "$(cat "$WORK"/done.? | sort -n)"
eventually prints 200 cat .cursor/work
kill "${pids[@]}"
wait "${pids[@]}" 2>/dev/null

# --- the daemon is killed: what was not acknowledged comes again, what was does not ---
seq 5 >crashed
exec 5<>.consume/crashed
read -r a <&5
echo ack >&5
read -r b <&5
expect "taken" "1 2" "$a $b"
cd / && crash
exec 5<&-
fusermount3 -u -z "$MNT"
start
expect "after a crash" "2 3 4 5" "$(xargs <"$MNT/.drain/crashed")"

if has_root; then
    cd "$MNT" || exit 99
    refused "Permission denied" setpriv --reuid 4242 --regid 4242 --clear-groups bash -c 'exec 5<>.consume/jobs'
    cd /
fi
finish
