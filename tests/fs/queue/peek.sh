#!/bin/bash
# Peeking shows exactly what the group gets next: no entry that is held or acknowledged.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
export WALRUS_RETENTION=all
setup
export WALRUS_DATA_DIR=$DATA
"$WALRUSFS" "$DATA" "$MNT" -o transport=plain,nonblock=peek 2>>"$WORK/stderr" || exit 1

timeout 100 python3 - "$MNT" <<'PY' || fail "peeking"
import os, subprocess, sys
os.chdir(sys.argv[1])

def run(*command):
    return subprocess.check_output(command)

def read_all(fd, size):
    return b''.join(iter(lambda: os.read(fd, size), b''))

def peeks(topic):
    return {
        'cat': run('cat', f'.peek/{topic}'),
        'the shell, which seeks back': run('bash', '-c', f'while read -r l; do echo "$l"; done <.peek/{topic}'),
        'walrus peek': run(os.environ['WALRUS'], 'peek', topic),
        'O_NONBLOCK': read_all(os.open(topic, os.O_RDONLY | os.O_NONBLOCK), 65536),
    }

def mix(topic, entries, fates):
    """Takes one entry for each fate: h keeps holding it, a acknowledges it, n gives it back."""
    with open(topic, 'ab') as file:
        file.write(b''.join(entries))
    workers = [os.open(f'.consume/{topic}', os.O_RDWR) for _ in fates]
    assert [os.read(worker, 1 << 20) for worker in workers] == entries[:len(fates)]
    for worker, fate in zip(workers, fates):
        if fate != 'h':
            os.write(worker, b'ack' if fate == 'a' else b'nack')
    return b''.join(entry for entry, fate in zip(entries, fates + 'n' * len(entries)) if fate == 'n')

for fates in 'hah', 'nah', 'hnnahnan', 'nhhhhhhhaa':
    wanted = mix(fates, [b'%d\n' % i for i in range(10)], fates)
    for way, got in peeks(fates).items():
        assert got == wanted, (fates, way, got)
    assert run('cat', f'.drain/{fates}') == wanted

mix('closed', [b'%d\n' % i for i in range(10)], 'hah')

# Several windows, one of them a single large entry.
entries = [b'%d' % i * (300000 if i == 2 else 30000) + b'\n' for i in range(20)]
wanted = mix('large', entries, 'nhnanhnan')
assert set(peeks('large').values()) == {wanted}
file, pieces = os.open('.peek/large', os.O_RDONLY), os.open('large', os.O_RDONLY | os.O_NONBLOCK)
for offset in 700000, 5, len(wanted) - 3, len(wanted) + 9, 400000:
    assert os.pread(file, 3, offset) == wanted[offset:offset + 3], offset
begun = os.read(file, 7), os.read(pieces, 7)
os.chdir('/')
run(os.environ['WALRUS'], 'restart', sys.argv[1])
assert begun[0] + read_all(file, 50000) == wanted
assert begun[1] + read_all(pieces, 50000) == wanted
PY
"$WALRUS" umount "$MNT" || fail "umount"
# The close has given back what was held. The acknowledgements out of order are stored.
expect "peeking at a closed log" "0 2 3 4 5 6 7 8 9" "$("$WALRUS" peek closed | xargs)"
expect "-n counts what is shown" "0 2" "$("$WALRUS" peek -n 2 closed | xargs)"
finish
