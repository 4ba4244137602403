#!/bin/bash
# After the word `metadata`, .work puts a line of JSON before each job.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
start -o retention=all
export WALRUS_DATA_DIR=$DATA
cd "$MNT" || exit 99

echo one | "$WALRUS" produce --entry-key k --header a=1 --header 'b="' jobs
printf 'two\nlines' | "$WALRUS" produce --whole-file jobs
printf 'three\nfour\n' >>./jobs
"$WALRUS" topic create --framing write blobs
printf '\xff\0' | "$WALRUS" produce --whole-file --entry-key $'\xff' blobs

python3 - <<'PY' || fail "metadata"
import errno, faulthandler, io, json, os, subprocess

faulthandler.dump_traceback_later(100, exit=True)
def refused(number, call, *arguments):
    try: call(*arguments)
    except OSError as error: assert error.errno == number, error
    else: raise AssertionError(f'{arguments} worked')
def worker(topic):
    queue = open(f'.work/{topic}', 'r+b', buffering=0)
    queue.write(b'metadata\n')
    return queue, io.BufferedReader(queue)
def take(reader):
    job = json.loads(reader.readline())
    assert job.pop('time_ns') > 0
    return job, reader.read(job.pop('bytes'))

queue, reader = worker('jobs')
first = {'sequence': 0, 'key': 'k', 'headers': [{'key': 'a', 'value': '1'}, {'key': 'b', 'value': '"'}]}
assert take(reader) == ({**first, 'deliveries': 1}, b'one\n')
refused(errno.EBUSY, queue.write, b'metadata\n')
queue.write(b'nack\n')
assert take(reader) == ({**first, 'deliveries': 2}, b'one\n')
queue.write(b'ack\n')

# A restart keeps the choice, and the rest of a line that was read in part.
start = queue.read(5)
subprocess.run([os.environ['WALRUS'], 'restart', os.getcwd()], check=True, stdout=subprocess.DEVNULL)
job = json.loads(start + reader.readline())
assert (job['sequence'], reader.read(job['bytes'])) == (1, b'two\nlines\n')
queue.write(b'ack\n')
assert take(reader) == ({'sequence': 2, 'deliveries': 1}, b'three\n')

with open('.work/jobs', 'r+b', buffering=0) as other:
    assert other.read(100) == b'four\n'
with open('.consume/jobs', 'r+b', buffering=0) as other:
    refused(errno.EINVAL, other.write, b'metadata\n')
assert take(worker('blobs')[1]) == ({'sequence': 0, 'deliveries': 1, 'key_base64': '/w=='}, b'\xff\0')
PY

cd /
"$WALRUS" umount "$MNT" || fail "umount" # the successor is not a child of ours
wait "$DAEMON"
DAEMON=
finish
