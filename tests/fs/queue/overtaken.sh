#!/bin/bash
# Who reads without consuming, and is overtaken by retention, goes on at the first retained entry: through the command
# line, which says how many are missing, and through a descriptor that peeks. (Plain reads: trim.sh.)
. "$(dirname "$0")/../lib.sh"
export WALRUS_RETENTION=all
setup
start -o nonblock=peek

cat >"$WORK/overtake.py" <<'PY'
import os, re, subprocess, sys
walrus, data, mount = sys.argv[1:]
lines = [b'%099d\n' % i for i in range(30000)]
GONE = 25000

def fill(topic):
    with open(f'{mount}/{topic}', 'ab') as file:
        file.writelines(lines)

def trim(topic):
    subprocess.run(['fallocate', '-p', '-o', '0', '-l', str(100 * GONE), f'{mount}/.config/{topic}'], check=True)

def command(topic, arguments, end):
    """A full pipe holds it up while the topic is trimmed."""
    fill(topic)
    process = subprocess.Popen([walrus, '-D', data, *arguments.split(), topic], bufsize=0, stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE)
    first = process.stdout.read(1)
    trim(topic)
    rest, said = process.communicate(timeout=60)
    note = re.fullmatch(rb'walrus \w+: (\d+) entries were removed by retention or a trim before they could be printed\n', said)
    if process.returncode != 0 or not note:
        return f'{arguments}: exit code {process.returncode}, {said}'
    if first + rest != b''.join(lines[:min(GONE, end) - int(note[1])] + lines[GONE:end]):
        return f'{arguments}: not the whole entries around those that it misses'

def descriptor(topic):
    fill(topic)
    file = os.open(f'{mount}/{topic}', os.O_RDONLY | os.O_NONBLOCK)
    assert os.read(file, 100) == lines[0]
    trim(topic)
    try:
        assert os.read(file, 100) == lines[GONE]
    except OSError as error:
        return f'a descriptor that peeks: {error}'

def large(topic, overtaken):
    """An entry that is larger than what cat holds at a time goes out in pieces; one that is cut short is a failure."""
    entries = [b'first\n', b'x' * (96 << 20) + b'\n', *lines]
    with open(f'{mount}/{topic}', 'ab') as file:
        file.writelines(entries)
    process = subprocess.Popen([walrus, '-D', data, 'cat', topic], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    shown = process.stdout.read(100)
    peak_kib = int(re.search(r'VmHWM:\s*(\d+)', open(f'/proc/{process.pid}/status').read())[1])
    if overtaken:
        subprocess.run(['fallocate', '-p', '-o', '0', '-l', '97M', f'{mount}/.config/{topic}'], check=True)
    shown += process.stdout.read()
    said = process.communicate(timeout=60)[1]
    if peak_kib > 64 << 10:
        return f'cat holds {peak_kib} KiB'
    if not overtaken and (process.returncode != 0 or shown != b''.join(entries)):
        return f'cat of a large entry: exit code {process.returncode}, {len(shown)} bytes, {said}'
    if overtaken and (process.returncode != 66 or b'entry 1 was removed while it was being printed' not in said):
        return f'cat, overtaken in a large entry: exit code {process.returncode}, {said}'

findings = [command('a', 'cat', 30000), command('b', 'cat -o 0:28000', 28000), command('c', 'cat -o 0:20000', 20000),
            command('d', 'tail -n 30000', 30000), command('e', 'consume --peek', 30000), descriptor('f'),
            large('g', False), large('h', True)]
sys.exit('\n'.join(filter(None, findings)) or 0)
PY
python3 "$WORK/overtake.py" "$WALRUS" "$DATA" "$MNT" || fail "overtaken by a trim"

# The beginning is a place to go to, however fast it moves.
echo first >>"$MNT/busy"
echo retention=bytes:64K >"$MNT/.config/busy"
yes "$(printf %0999d 0)" >>"$MNT/busy" &
writer=$!
for ((i = 0; i < 60; i++)); do
    mkdir "$MNT/.cursor/@g$i"
    echo begin >"$MNT/.cursor/@g$i/busy" || fail "a new cursor to the beginning"
    "$WALRUS" -D "$DATA" cursor set busy start >/dev/null || fail "walrus cursor set"
    head -c1 "$MNT/.peek/busy" >/dev/null || fail ".peek"
done
kill $writer
wait $writer
finish
