#!/bin/bash
# Every kind of open file that uses no cursor goes on across `walrus restart`, as do locks, polls and watches.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:=walrus}"
setup
start -o transport=plain,sync=none,topic_bytes_max=16M
python3 - "$WALRUS" "$DATA" "$MNT" <<'PY' || fail "state across a restart"
import ctypes, errno, fcntl, json, os, select, subprocess, sys
program, data, mount = sys.argv[1:]
os.chdir(mount)
APPEND = os.O_WRONLY | os.O_CREAT | os.O_APPEND

def walrus(*words, **more):
    subprocess.run([program, '-D', data, *words], check=True, stdout=subprocess.DEVNULL, cwd='/', **more)

def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0

def rest(fd):
    return b''.join(iter(lambda: os.read(fd, 1 << 20), b''))

def whole(path):
    with open(path, 'rb') as file:
        return file.read()

def fill(path, text):
    with open(path, 'ab') as file:
        file.write(text)

line = os.open('line', APPEND)
os.write(line, b'first half, ')
created = os.open('created', os.O_WRONLY | os.O_CREAT)
os.write(created, b'one\n')
refused = os.open('refused', os.O_WRONLY | os.O_CREAT)
os.write(refused, b'whole\nsta')
assert error_of(os.pwrite, refused, b'rt\n', 1000) == errno.EPERM

batch = os.open('.batch', os.O_RDWR)
os.write(batch, b'a\t0\nCOMMIT\na\t1\nb\t2\nb =4\nx\n')
head = os.open('.batch', os.O_WRONLY)
os.write(head, b'c\t1\nCOM')
failed = os.open('.batch', os.O_WRONLY)
assert error_of(os.write, failed, b'nonsense\n') == errno.EINVAL

fill('trimmed', b'aaaa\nbbbb\ncccc\n')
overtaken = os.open('trimmed', os.O_RDONLY)
assert os.read(overtaken, 2) == b'aa'
walrus('trim', 'trimmed', '2')
absolute = os.open('.absolute/trimmed', os.O_RDONLY)

fill('large', b'small\n' + b'x' * 900000 + b'\nlast\n')
records = os.open('.records/large', os.O_RDONLY)
records_start = os.read(records, 1000)
stat = os.open('.stat/large', os.O_RDONLY)
stat_text, stat_start = whole('.stat/large'), os.read(stat, 5)
config = os.open('.config/large', os.O_WRONLY)

os.mkdir('many')
names = {f'{i:0200}' for i in range(300)}
with open('.batch', 'w') as file:
    file.write(''.join(f'many/{name}\t\nCOMMIT\n' for name in names))
listing = os.scandir('many')
listed = [next(listing).name]

fill('gone', b'x\n')
gone = os.open('gone', os.O_RDONLY)
os.unlink('gone')
fcntl.flock(line, fcntl.LOCK_EX)

fill('watched', b'old\n')
follow = os.open('.follow/watched', os.O_RDONLY | os.O_NONBLOCK)
poller = select.epoll()
poller.register(follow, select.EPOLLIN | select.EPOLLET)
assert poller.poll(0) == []
libc = ctypes.CDLL(None)
watch = libc.inotify_init1(0)
assert libc.inotify_add_watch(watch, b'watched', 2) > 0
os.utime('created')
os.chmod('created', 0o640)
touched = os.stat('created')
errors, inode = whole('.walrus/errors'), os.fstat(line).st_ino

for _ in range(2):
    walrus('restart', mount)

assert (os.stat('created').st_mtime_ns, os.stat('created').st_ctime_ns) == (touched.st_mtime_ns, touched.st_ctime_ns)
assert whole('.walrus/errors').startswith(errors) and b'.batch' in errors
assert whole('line') == b'' and os.fstat(line).st_ino == inode
os.write(line, b'second half\n')
assert whole('line') == b'first half, second half\n'
assert error_of(os.pwrite, created, b'x', 0) == errno.EPERM
os.write(created, b'two\n')
assert whole('created') == b'one\ntwo\n'
os.close(refused)
assert whole('refused') == b'whole\n'

os.write(batch, b'yz\nCOMMIT\n')
assert os.read(batch, 1000) == b'OK entries=1 sequence=0 offset=0\nOK entries=3 topics=2\n'
os.write(head, b'MIT\n')
assert (whole('a'), whole('b'), whole('c')) == (b'0\n1\n', b'2\nx\nyz\n', b'1\n')
assert error_of(os.write, failed, b'COMMIT\n') == errno.EINVAL

assert rest(overtaken) == b'aa\ncccc\n'
assert rest(absolute) == bytes(9) + b'\ncccc\n'
text = records_start + rest(records)
assert [len(json.loads(record)['data']) for record in text.splitlines()] == [5, 900000, 4]
assert os.pread(records, 1000, 0) == records_start
fill('large', b'more\n')
assert stat_start + rest(stat) == stat_text
os.write(config, b'retention=all\n')
assert b'retention=all' in whole('.config/large')
assert sorted(listed + [entry.name for entry in listing]) == sorted(names)
assert error_of(os.read, gone, 10) == errno.ESTALE
os.close(gone)

other = os.open('line', os.O_RDONLY)
assert error_of(fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB) == errno.EAGAIN
os.close(line)
fcntl.flock(other, fcntl.LOCK_EX)

poller.poll(0)
walrus('produce', 'watched', input=b'new\n')
assert poller.poll(60) and os.read(follow, 100) == b'new\n'
assert select.select([watch], [], [], 60)[0]
PY
expect "errors of libfuse" "" "$(grep "^fuse:" "$WORK/stderr" | sort -u)"
"$WALRUS" umount "$MNT" || fail "unmount"
wait "$DAEMON"
DAEMON=
finish
