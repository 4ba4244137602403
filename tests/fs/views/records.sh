#!/bin/bash
# records.sh READS READERS: .records gives the same bytes at any offset and in any order, for entries of all kinds.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
start -o retention=all
cd "$MNT" || exit 99

python3 - "$RANDOM" "$@" <<'PY' || fail ".records"
import base64, json, os, random, sys
seed, read_count, reader_count = map(int, sys.argv[1:])
print('seed', seed, file=sys.stderr)
random.seed(seed)
def payload():
    kind = random.randrange(6)
    if kind == 0:
        return random.randbytes(random.randrange(50)).replace(b'\n', b'')
    if kind == 1:
        return ''.join(random.choice('aé€😀"\\\x01\t/') for _ in range(random.randrange(200))).encode()
    if kind == 2:
        return b''
    return b'x' * random.randrange(1000)
large = ['€'.encode() * 700000, b'a' + '😀'.encode() * 300001, b'\xff' + b'y' * 1999999, b'z' * 1000000 + b'\xe2\x82']
payloads = [payload() for _ in range(5000)] + large + [payload() for _ in range(1000)]
with open('mixed', 'ab') as f:
    f.write(b'\n'.join(payloads) + b'\n')
f = os.open('.records/mixed', os.O_RDONLY)
whole = b''
while part := os.read(f, random.choice([1 << 20, 100000, 7777])):
    whole += part
def decoded(data):
    result = []
    for line in data.splitlines():
        record = json.loads(line)
        result.append(record['data'].encode() if 'data' in record else base64.b64decode(record['base64'], validate=True))
    return result
assert decoded(whole) == payloads
# Anywhere, in any order, the same bytes.
for _ in range(read_count):
    at = random.randrange(len(whole) + 10)
    length = random.choice([1, 100, 70000])
    got = os.pread(f, length, at)
    assert whole[at:at + length].startswith(got) and (got or at >= len(whole)), (at, length)
# Grows with the topic: an open file goes on.
assert os.pread(f, 100, len(whole)) == b''
with open('mixed', 'ab') as topic:
    topic.write(b'later\n')
assert json.loads(os.pread(f, 1000, len(whole)))['data'] == 'later'
g = os.open('.records/mixed', os.O_RDONLY)
os.lseek(g, len(whole), os.SEEK_SET)
assert json.loads(os.read(g, 1000))['data'] == 'later', 'a place that was never read'
# Readers take turns. With 80 of them, the daemon cannot keep the text of each between two reads.
readers = [(os.open('.records/mixed', os.O_RDONLY), random.randrange(len(whole) - 15000)) for _ in range(reader_count)]
for step in range(3):
    for f, begin in readers:
        at = begin + step * 5000
        got = os.pread(f, 5000, at)
        assert whole[at:at + 5000].startswith(got) and (got or at >= len(whole)), (begin, step)
for f, _ in readers:
    os.close(f)
# What is trimmed away in the middle is passed over.
g = os.open('.records/mixed', os.O_RDONLY)
first = os.read(g, 100)
assert json.loads(whole.splitlines()[0])['sequence'] == 0
import ctypes
t = os.open('mixed', os.O_RDWR | os.O_APPEND)
cut = json.loads(whole.splitlines()[5500])
assert ctypes.CDLL(None).fallocate64(t, 3, ctypes.c_int64(0), ctypes.c_int64(cut['offset'])) == 0
rest = first
while part := os.read(g, 1 << 20):
    rest += part
sequences = [json.loads(line)['sequence'] for line in rest.splitlines()]
assert sequences == sorted(sequences) and sequences[0] == 0 and sequences[-1] == len(payloads), sequences[-1]
assert all(s < 3000 or s >= 5500 for s in sequences), 'entries that are gone'
assert set(range(5500, len(payloads) + 1)) <= set(sequences), 'entries that are there'
assert json.loads(open('.records/mixed', 'rb').readline())['sequence'] == 5500
PY
cd /
finish
