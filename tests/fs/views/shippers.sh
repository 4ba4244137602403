#!/bin/bash
# Programs that follow a topic: inotify watchers, readers of .absolute, and pv.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:=walrus}"
setup
start -o sync=none
cd "$MNT" || exit 99

python3 - "$WALRUS" "$DATA" <<'PY' || fail "inotify"
import ctypes, os, select, struct, subprocess, sys
libc = ctypes.CDLL(None, use_errno=True)
IN_MODIFY = 2

def watch(path):
    fd = libc.inotify_init1(0)
    assert libc.inotify_add_watch(fd, path.encode(), IN_MODIFY) > 0, path
    return fd

def hears(fd, path):
    assert select.select([fd], [], [], 60)[0], f'no event on {path}'
    assert struct.unpack_from('iI', os.read(fd, 4096))[1] == IN_MODIFY, path

def walrus(*words, **more):
    subprocess.run([sys.argv[1], '-D', sys.argv[2], *words], check=True, stdout=subprocess.DEVNULL, **more)

def batch(text):
    with open('.batch', 'w') as file:
        file.write(text)

# A topic for each way, so that no event of one can pass for another's.
os.mkdir('private', 0o700)
writers = {name: os.open(name, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
           for name in ('held', 'socket', 'batch', 'both', 'trimmed', 'private/owned')}
if os.getuid() == 0:
    os.chown('private/owned', 65534, 65534)
    os.chown('private', 65534, 65534)
else:
    print('skipped: a part needs root', file=sys.stderr)
watches = {path: watch(path) for name in writers for path in (name, f'.absolute/{name}')}
os.write(writers['held'], b'x\n')
os.write(writers['private/owned'], b'x\n')
walrus('produce', 'socket', input=b'x\n')
batch('batch\tx\nboth\tx\ntrimmed\tx\nCOMMIT\n')
for path, fd in watches.items():
    hears(fd, path)

# After a trim, new lookups get a new node. The watch stays on the old one.
walrus('trim', 'trimmed', '1')
with open('trimmed', 'a') as file:
    file.write('y\n')
hears(watches['trimmed'], 'trimmed')
assert not os.path.exists('.walrus/2'), 'only the notifying process may find nodes by number'
PY

# The process that raised those events has at most CAP_FOWNER and one capability for searching directories.
status=/proc/$(pgrep -P "$(serving_process)" walrus-notify)/status
expect "no new privileges" 1 "$(awk '/^NoNewPrivs/ { print $2 }' "$status")"
[[ $(awk '/^CapPrm/ { print $2 }' "$status") =~ ^0+[08ac]$ ]] || fail "capabilities: $(grep ^Cap "$status")"
if grep -q '^sandbox_in_force=.*, system calls' .walrus/options || leave_out "a part needs seccomp"; then
    expect "a filter of system calls" 2 "$(awk '/^Seccomp:/ { print $2 }' "$status")"
fi

python3 - "$WALRUS" "$DATA" <<'PY' || fail ".absolute"
import errno, os, subprocess, sys

def trim(sequence, topic='app'):
    subprocess.run([sys.argv[1], '-D', sys.argv[2], 'trim', topic, str(sequence)], check=True, stdout=subprocess.DEVNULL)

def fails(number, call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno == number
    return False

lines = b''.join(b'%099d\n' % i for i in range(5000))
with open('app', 'ab') as file:
    file.write(lines)
early = os.open('.absolute/app', os.O_RDONLY | os.O_NONBLOCK)
inode = os.fstat(early).st_ino
assert os.read(early, 150) == lines[:150]
trim(3000)
wanted = bytes(299999) + lines[299999:]
late = os.open('.absolute/app', os.O_RDONLY)
for fd in early, late:
    assert (os.fstat(fd).st_ino, os.fstat(fd).st_size) == (inode, len(lines))
    assert os.pread(fd, 1 << 20, 0) == wanted
    assert os.pread(fd, 10, 299995) == wanted[299995:300005]
    assert os.pread(fd, 10, len(lines)) == b''
    assert [os.lseek(fd, at, os.SEEK_DATA) for at in (0, 300001)] == [300000, 300001]
    assert [os.lseek(fd, at, os.SEEK_HOLE) for at in (7, 300000)] == [7, len(lines)]
    assert fails(errno.ENXIO, os.lseek, fd, len(lines), os.SEEK_DATA)
assert subprocess.run(['cp', '.absolute/app', '../copy']).returncode == 0
assert open('../copy', 'rb').read().lstrip(b'\0\n') == lines[300000:] and os.path.getsize('../copy') == len(lines)
plain = os.open('app', os.O_RDONLY)
assert (os.lseek(plain, 0, os.SEEK_DATA), os.lseek(plain, 0, os.SEEK_HOLE)) == (0, 200000)
assert open('.cursor/app').read() == '3000\n', 'reading .absolute must not consume'
assert fails(errno.EPERM if os.getuid() == 0 else errno.EACCES, os.open, '.absolute/app', os.O_WRONLY | os.O_APPEND)
trim(5000)
assert fails(errno.ENXIO, os.lseek, late, 0, os.SEEK_DATA)
assert [os.pread(late, 1, at) for at in (299999, 499998, 499999)] == [b'\0', b'\0', b'\n']
for framing, written, shown in ('nul', b'a\0', b'\0\0a\0'), ('write', b'a', b'\0a'):
    with open(framing, 'ab', buffering=0) as file, open(f'.config/{framing}', 'wb', buffering=0) as config:
        config.write(b'framing=' + framing.encode())
        file.write(written)
        file.write(written)
    trim(1, framing)
    assert open(f'.absolute/{framing}', 'rb').read() == shown, framing
PY

if has_tool pv; then
    seq 5 >>short
    timeout "$PATIENCE" pv -q short >"$WORK/copy"
    expect "pv ends" "0 1 2 3 4 5" "$? $(xargs <"$WORK/copy")"
fi
cd / || exit 99
finish
