#!/bin/bash
# What one user can make the daemon keep is bounded, says so where it ends, and leaves room for others: lines without their end,
# batches, listings, open files.
. "$(dirname "$0")/../waits.sh"
setup
: "${WALRUS:?set WALRUS to the path of the walrus command}"
options=()
has_root && options=(-o allow_other)

# noted ERRNO WORDS: .walrus/errors has it.
noted() {
    grep -q "$1.*$2" "$MNT/.walrus/errors" || fail "'$1 ... $2' is not in .walrus/errors: $(cat "$MNT/.walrus/errors")"
}

# ---- lines without their end: 32 MiB and batch_bytes for who is alone
# The packer waits here, because its buffers would count in the daemon's memory.
start -o batch_bytes=16777216,compress_delay=1d "${options[@]}"
chmod 777 "$MNT"
python3 - "$MNT" "$(serving_process)" <<'PYTHON' || fail "unfinished lines"
import errno, os, sys
os.chdir(sys.argv[1])
MIB = 1 << 20

def memory():
    return next(int(line.split()[1]) for line in open(f'/proc/{sys.argv[2]}/status') if line.startswith('VmRSS:')) >> 10

def hold(name, most):
    """Opens, and writes MiBs without a newline until they are refused."""
    f = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o666)
    held = 0
    try:
        while held < most:
            assert os.write(f, b'x' * MIB) == MIB
            held += MIB
    except OSError as error:
        assert error.errno == errno.ENOMEM, error
    return f, held

before = memory()
files = [hold('t', 20 * MIB) for _ in range(6)]
total = sum(held for f, held in files)
assert 40 * MIB <= total <= 48 * MIB, total
assert memory() - before < 80, (before, memory())

# Whole lines need none of it. A held line can be ended, unless a part of it was refused.
with open('whole', 'ab', 0) as whole:
    assert whole.write(b'line\n' * 1000) == 5000
for f, held in files:
    assert os.write(f, b'end\n') == 4
assert sorted(map(len, open('t', 'rb'))) == [held + 4 for f, held in files if held == 20 * MIB]

# Then there is room again; and with one user's part taken there is some for another.
for f, held in files:
    os.close(f)
f, held = hold('t', 100 * MIB)
assert 40 * MIB <= held <= 48 * MIB, held
if os.getuid() == 0:
    child = os.fork()
    if child == 0:
        os.setuid(65534)
        os._exit(hold('other', 100 * MIB)[1] >> 20)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    assert 28 <= status <= 32, status
os.close(f)

# Entries that are read in pieces: one reader gets whatever there is, many do not get as many at once.
for name in 'read', 'next':
    with open(name, 'ab') as topic:
        for i in range(3):
            topic.write(b'%d' % i * (30 * MIB) + b'\n')
def take(f):
    try:
        return os.read(f, 1)
    except OSError as error:
        assert error.errno == errno.ENOMEM, error
before = memory()
readers = [os.open('.consume/read', os.O_RDONLY) for _ in range(3)]
assert [take(f) for f in readers] == [b'0', b'1', None]
assert memory() - before < 100, (before, memory())
for f in readers:
    os.close(f)
readers = [os.open('.records/next', os.O_RDONLY) for _ in range(8)]
assert all(os.read(f, 1000).startswith(b'{"sequence":0,') for f in readers)
assert memory() - before < 150, (before, memory())
for f in readers:
    os.close(f)
f = os.open('.drain/next', os.O_RDONLY)
taken = [len(os.read(f, MIB)) for _ in range(3 * 31 + 1)]
assert sum(taken) == 3 * (30 * MIB + 1) and taken[-1] == 0, taken
os.close(f)

# A batch of which a part was refused is refused whole, whatever follows.
f, held = hold('t', 40 * MIB)
batch = os.open('.batch', os.O_WRONLY)
os.write(batch, b'batch\tfirst\n')
refused = []
for piece in (b'batch =%d\n' % (12 * MIB), *[b'x' * MIB] * 12, b'\nCOMMIT\n'):
    try:
        os.write(batch, piece)
    except OSError as error:
        refused.append(error.errno)
assert refused and set(refused) == {errno.ENOMEM}, refused
assert not os.path.exists('batch')
PYTHON
noted ENOMEM "cannot buffer an unfinished line: .*raise -o batch_bytes"
noted ENOMEM ".batch: .*raise -o batch_bytes"
stop

# ---- open files count, too, and what was made up to be read: 4 KiB each of 32 MiB
DATA=$WORK/files
start -o batch_bytes=1 "${options[@]}"
: >"$MNT/t"
if (ulimit -n 10000 2>/dev/null) || leave_out "a part needs 10000 open files"; then
    python3 - "$MNT" <<'PYTHON' || fail "open files"
import errno, os, resource, sys
os.chdir(sys.argv[1])
resource.setrlimit(resource.RLIMIT_NOFILE, (10000, 10000))

def open_until_refused(name, flags, use=lambda f: None):
    held = []
    try:
        while len(held) < 9900:
            held.append(os.open(name, flags))
            use(held[-1])
    except OSError as error:
        for f in held:
            os.close(f)
        return len(held), error.errno
    raise SystemExit(f'{name}: {len(held)} times')

assert open_until_refused('t', os.O_RDONLY) == (8192, errno.ENFILE)
assert open_until_refused('.', os.O_RDONLY | os.O_DIRECTORY) == (8192, errno.ENFILE)
batch = os.open('.batch', os.O_WRONLY)
os.write(batch, b''.join(b'%0200d\t\n' % i for i in range(1900)) + b'COMMIT\n')
os.close(batch)
count, error = open_until_refused('.', os.O_RDONLY | os.O_DIRECTORY, os.listdir)
assert error == errno.ENOMEM and 20 < count < 80, (count, error)
assert len(os.listdir('.')) > 1900
PYTHON
    noted ENFILE "limit of open files .*raise -o batch_bytes"
    noted ENOMEM "cannot list a directory: .*raise -o batch_bytes"
fi
stop

# ---- topics and directories, however they are made
DATA=$WORK/few
start -o topics_max=2 "${options[@]}"
cd "$MNT" || exit 99
mkdir one || fail "a directory before the limit"
echo x >one/two || fail "a topic before the limit"
refused "Disk quota exceeded" mkdir three
refused "Disk quota exceeded" touch three
refused "Disk quota exceeded" sh -c 'printf "three\tx\nCOMMIT\n" | dd of=.batch status=none'
message=$("$WALRUS" -D "$DATA" topic create three 2>&1) && fail "a topic through the control socket"
[[ $message == *"raise the limit"*topics_max* ]] || fail "the hint at the limit: $message"
[ ! -e three ] || fail "made in spite of it"
noted EDQUOT "raise topics_max"
echo y >>one/two || fail "an append at the limit"
rm one/two
touch three || fail "room again"
cd /
stop

# ---- space of a topic, and of the disk
DATA=$WORK/narrow
start -o topic_bytes_max=64K,retention=all "${options[@]}"
cd "$MNT" || exit 99
grep -q '^topic_bytes_max=65536$' .walrus/options || fail "topic_bytes_max in .walrus/options"
seq 500 >>t || fail "below the limit"
refused "Disk quota exceeded" sh -c 'seq 10000 | dd of=t oflag=append conv=notrunc bs=1M iflag=fullblock status=none'
expect "entries after a write that was refused" 500 "$(wc -l <t)"
noted EDQUOT "topic_bytes_max"
echo x >>other || fail "another topic"
"$WALRUS" -D "$DATA" trim t 500 || fail "trim at the limit"
seq 500 >>t || fail "room again"
cd /
stop
start -o "free_bytes_min=$((1 << 62))" "${options[@]}"
cd "$MNT" || exit 99
refused "No space left on device" sh -c 'seq 100000 | dd of=new oflag=append conv=notrunc bs=1M iflag=fullblock status=none'
noted ENOSPC "free_bytes_min"
expect "consuming on a disk that is to keep more" x "$(cat .drain/other)"
rm t || fail "deleting on a disk that is to keep more"
cd /
finish
