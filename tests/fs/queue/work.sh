#!/bin/bash
# .work holds one job at a time, however far its reader reads ahead.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
start -o "retention=all,transport=${WALRUS_TEST_TRANSPORT:-plain}"
export WALRUS_DATA_DIR=$DATA
cd "$MNT" || exit 99

seq 3 >>./jobs
refused "Operation not permitted" cat .work/jobs
mkdir .work/@g

python3 - <<'PY' || fail "reading ahead"
import errno, faulthandler, os, select, subprocess
from concurrent.futures import ThreadPoolExecutor
from support.checks import wait_until

faulthandler.dump_traceback_later(100, exit=True)
pool = ThreadPoolExecutor()
def walrus(*words): subprocess.run([os.environ['WALRUS'], *words], check=True, stdout=subprocess.DEVNULL)
def append(data):
    with open('jobs', 'ab') as topic: topic.write(data)
def refused(number, call, *arguments):
    try: call(*arguments)
    except OSError as error: assert error.errno == number, error
    else: raise AssertionError(f'{arguments} worked')
def is_in_call_on(thread, fd): return open(f'/proc/{thread}/syscall').read().split()[1:2] == [hex(fd)]
def waiting_read(fd):
    ids = []
    def read():
        ids.append(os.readlink('/proc/thread-self'))
        return os.read(fd, 100)
    future = pool.submit(read)
    wait_until(lambda: future.done() or (ids and is_in_call_on(ids[0], fd)), 'the thread reads')
    return future

# A read that waits for an answer blocks neither that answer nor other workers.
first, second = (os.open('.work/jobs', os.O_RDWR) for _ in range(2))
assert (os.read(first, 1), os.read(first, 100)) == (b'1', b'\n')
ahead = waiting_read(first)
assert os.read(second, 100) == b'2\n'
os.write(first, b'extend 1h\n')
os.write(first, b'\n')
refused(errno.EINVAL, os.write, first, b'nack soon\n')
os.write(second, b'ack\n')
assert os.read(second, 100) == b'3\n' and not ahead.done()
os.write(second, b'nack\n')
os.write(first, b'ack\n')
assert ahead.result() == b'3\n'
refused(errno.ENODATA, os.write, second, b'ack\n')

# The job and the waiting read outlive a restart.
append(b'4\n5\n6\n')
ahead = waiting_read(first)
if os.environ.get('WALRUS_TEST_TRANSPORT') != 'uring': walrus('restart', os.getcwd())
assert os.read(second, 100) == b'4\n' and not ahead.done()
os.write(first, b'ack\n')
assert ahead.result() == b'5\n'
os.write(second, b'ack\n')

# After a timeout, the late answer must not reach the next job.
os.write(first, b'extend 1ms\n')
ahead = waiting_read(first)
wait_until(lambda: b'5' in open('.peek/jobs', 'rb').read(), 'the job has timed out')
assert os.read(second, 100) == b'5\n' and not ahead.done()
refused(errno.ERANGE, os.write, first, b'extend 1h\n')
refused(errno.ERANGE, os.write, first, b'ack\n')
assert ahead.result() == b'6\n'

# A signal ends such a read, and the job stays held.
reader = subprocess.Popen(['cat'], stdin=first)
wait_until(lambda: is_in_call_on(reader.pid, 0), 'cat reads')
reader.kill()
reader.wait()
os.write(first, b'ack\n')

# Edge-triggered epoll hears of the answer.
third = os.open('.work/@g/jobs', os.O_RDWR | os.O_NONBLOCK)
poll = select.epoll()
poll.register(third, select.EPOLLIN | select.EPOLLET)
assert poll.poll() and os.read(third, 100) == b'1\n'
refused(errno.EAGAIN, os.read, third, 100)
assert not poll.poll(0)
os.write(third, b'ack')
assert poll.poll() and os.read(third, 100) == b'2\n'
PY

# ---- The mount names a worker that lets its job time out, once. It does not name one that has time left.
"$WALRUS" group create hasty --job-timeout 1ms
"$WALRUS" group create patient --job-timeout 1h --max-deliveries 1 --dead-letter failed
seq 3 >>./slow
exec 5<>.work/@patient/slow 6<>.work/@patient/slow 7<>.work/@hasty/slow
read -r _ <&5 && read -r _ <&6 && read -r _ <&7
[ "${WALRUS_TEST_TRANSPORT-}" = uring ] || "$WALRUS" restart "$MNT" 2>/dev/null 5>&- 6>&- 7>&- || fail "restart"
eventually grep -q "hasty' has not" .walrus/errors
echo "extend 1ms" >&6
eventually grep -q "patient' has not" .walrus/errors
expect "the overdue workers" "slow: pid $$ of group 'hasty' has not answered job 0
slow: pid $$ of group 'patient' has not answered job 1" "$(grep -o "slow: pid .* job [0-9]*" .walrus/errors)"

# ---- A dead letter says if its last delivery ended with a nack, and has no detail after a timeout.
eventually test -s failed
echo nack >&5
expect "the letters" $'2 max-deliveries: \n1 max-deliveries: the worker answered nack' \
    "$("$WALRUS" cat -f '%s %{walrus.reason}: %{walrus.detail}\n' failed)"
exec 5>&- 6>&- 7>&-

# ---- A file holds an empty job although it has shown no byte of it. That job can time out too.
: >./blank
echo framing=write >.config/blank
echo | "$WALRUS" produce blank
python3 - <<'PY' || fail "an empty job that times out"
import contextlib, os
from support.checks import wait_until

worker = os.open('.work/@patient/blank', os.O_RDWR | os.O_NONBLOCK)
with contextlib.suppress(BlockingIOError):
    os.read(worker, 100)
os.write(worker, b'extend 1ms')
note = f"blank: pid {os.getpid()} of group 'patient' has not answered job 0"
wait_until(lambda: note in open('.walrus/errors').read(), 'the mount names the worker')
PY
cd /
"$WALRUS" umount "$MNT" || fail "umount" # the successor is not a child of ours
wait "$DAEMON"
DAEMON=
finish
