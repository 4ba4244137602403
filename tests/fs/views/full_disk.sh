#!/bin/bash
# A full disk: the writer is told, each write is all or nothing, everything acknowledged stays readable, appends resume. And space can be
# given back on it: by trimming, consuming, another retention and rm.
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" -eq 0 ] || skip "needs root, for a small tmpfs"
setup
mkdir "$DATA"
mount -t tmpfs -o size=5m,mode=700 walrus-test "$DATA" || skip "no tmpfs can be mounted"
trap 'cleanup_disk' EXIT
cleanup_disk() {
    local data=$DATA
    fusermount3 -u -z -q "$MNT" 2>/dev/null
    [ -n "$DAEMON" ] && kill -9 "$DAEMON" 2>/dev/null
    wait 2>/dev/null
    umount -l "$data" 2>/dev/null
    DAEMON=
    cleanup
}
# The lines are random, so that the packer leaves them as they are and the disk stays full.
python3 - "$RANDOM" >"$WORK/much" <<'PY'
import random, sys
dice = random.Random(sys.argv[1])
sys.stdout.buffer.writelines(dice.randbytes(1000).replace(b'\n', b' ') + b'\n' for _ in range(6300))
PY
start
cd "$MNT" || exit 99
python3 - "$DATA" "$RANDOM" <<'PY' || fail "full disk"
import errno, os, random, sys
def content():
    with open('topic', 'rb') as f:
        return f.read()
filler = os.path.join(sys.argv[1], 'filler')
f = os.open('topic', os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
with open(filler, 'wb') as out:
    out.write(b'\0' * (3 << 20))
wanted = b''
number = 0
held = b''
refusals = 0
while refusals < 3:
    # Ten lines, and a part of one that the next write completes. A refused write is repeated with the same bytes.
    dice = random.Random(f'{sys.argv[2]} {number}')
    lines = b''.join(b'line %d %s\n' % (number + i, dice.randbytes(2000).replace(b'\n', b' ')) for i in range(10))
    tail = b'tail %d ' % number
    data = lines + tail
    try:
        n = os.write(f, data)
        assert n == len(data), n
        wanted += held + lines
        held = tail
        number += 10
    except OSError as e:
        assert e.errno == errno.ENOSPC, e
        refusals += 1
        assert content() == wanted, 'what was refused shows, or what was accepted does not'
    assert number < 100000
assert number > 10
# The held start of the refused line does not become an entry, but waits for a repeat of the write.
try:
    os.fsync(f)
    raise SystemExit('fsync hid that a line is incomplete')
except OSError as e:
    assert e.errno == errno.ENOSPC, e
os.unlink(filler)
os.fsync(f)
assert content() == wanted
assert os.write(f, lines) == len(lines)
wanted += held + lines
assert os.write(f, b'resumed\n') == 8
wanted += b'resumed\n'
os.close(f)
assert content() == wanted
with open(sys.argv[1] + '.wanted', 'wb') as out:
    out.write(wanted)
PY
# What a shell sees.
cat "$WORK/much" >>second 2>"$WORK/message" && fail "cat onto a full disk succeeded"
grep -q "No space left" "$WORK/message" || fail "cat: $(cat "$WORK/message")"
# And what the mount remembers of it, while the disk is still full.
sed -n 's/^last_error //p' .stat/second | grep -q "^ENOSPC .*'second'" || fail "last error: $(cat .stat/second)"
grep -q "ENOSPC uid=0 .*'second'" .walrus/errors || fail "errors: $(cat .walrus/errors)"
# What was accepted before: a prefix, of whole lines.
size=$(stat -c %s second)
[ "$size" -gt 100000 ] || fail "only $size bytes"
cmp -s <(head -c "$size" "$WORK/much") second || fail "not a prefix of what was written"
cmp -s topic "$DATA.wanted" || fail "the other topic changed"
# A write is all or nothing, and cat's are large: small ones find what is left.
# The ballast can shrink between dd and df, so the two are repeated together.
# shellcheck disable=SC2317 # called by `eventually`
small_writes_fill_the_disk() {
    dd if="$WORK/much" bs=4k status=none >>second 2>"$WORK/message" && fail "dd onto a full disk succeeded"
    [ "$(df --output=pcent . | tail -n1 | tr -d ' %')" -ge 95 ]
}
eventually small_writes_fill_the_disk
rm second || fail "rm on a full disk"
echo again >>third || fail "append after rm"
cd / && stop
# The rest waits for free blocks, which undo would keep until an append needs them. And it counts on a disk that stays
# full, whereas the ballast shrinks when the packer has looked at a block.
start -o undo=0,compress=off
cmp -s "$MNT/topic" "$DATA.wanted" || fail "after a remount"
expect "third" again "$(cat "$MNT/third")"

# Space is given back while nothing is free, though nothing was ever trimmed or consumed here.
has_one_block() { grep -qx 'blocks [01]' "$MNT/.stat/$1"; }
# The janitor frees block by block in the background. It has finished when the segment files hold only their headers, the
# reserve and the blocks of existing topics, and it has gone to sleep after removing the empty files.
all_is_freed() {
    python3 - "$MNT" "$DATA" <<'PY' && ! grep -q '(walrus-janitor) [^S]' /proc/"$(serving_process)"/task/*/stat
import glob, json, os, re, sys
mount, data = sys.argv[1:]
with open(f'{mount}/.walrus/stats.json') as f:
    log = json.load(f)
with open(f'{mount}/.walrus/metrics') as f:
    topics = sum(int(n) for n in re.findall(r'^walrus_topic_disk_bytes.* (\d+)$', f.read(), re.M))
files = [os.stat(name).st_blocks * 512 - 4096 for name in glob.glob(f'{data}/segment-*')]
sys.exit(sum(files) > topics + log['reserved_bytes'])
PY
}
fill() {
    local size
    eventually all_is_freed
    for size in 64k 4k; do
        dd if=/dev/zero of="$DATA/filler.$((++FILLERS))" bs=$size status=none 2>/dev/null
    done
    expect "free after filling" 0 "$(stat -f -c %f "$DATA")"
}
FILLERS=0
has_free() { [ "$(stat -f -c %f "$DATA")" -gt 0 ]; }
freed() { # WHAT: waits for the janitor
    eventually has_free || fail "$1: nothing was given back"
}
rm "$MNT/topic" "$MNT/third"
eventually all_is_freed
mkdir "$MNT/ns" && echo x >>"$MNT/ns/t"
for name in one two three four; do
    head -n 307 "$WORK/much" >>"$MNT/$name" 2>/dev/null || fail "no room for $name"
done
fill
# A refused append frees what the files have reserved. Otherwise the idle log would free it in the middle of a check.
cat "$WORK/much" >>"$MNT/one" 2>/dev/null
fill
for ((i = 0; i < 2000; i++)); do
    mkdir "$MNT/name-$i" 2>"$WORK/message" || break
done
grep -q "No space left" "$WORK/message" || fail "names without end on a full disk: $(cat "$WORK/message")"
# The name is long, because a short record may fit into what the last namespace has left of the catalog.
refused "No space left" mkdir "$MNT/.consume/@$(printf %0200d 0)"
# A line may still fit into the last block, but not many.
cat "$WORK/much" >>"$MNT/one" 2>/dev/null && fail "appends go on"
python3 - "$MNT/one" <<'PY' || fail "trim on a full disk"
import ctypes, os, sys
libc = ctypes.CDLL(None, use_errno=True)
libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]
f = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
assert libc.fallocate(f, 3, 0, 250 << 10) == 0, os.strerror(ctypes.get_errno())
PY
freed "trim"
fill
cat "$MNT/.drain/two" >"$WORK/drained" || fail "consuming on a full disk"
head -c 300k "$WORK/much" | cmp -s -n 300000 - "$WORK/drained" || fail "what was consumed"
freed "consuming"
eventually has_one_block two
fill
cd / && stop
start
[ -s "$MNT/one" ] || fail "a mount on a full disk"
echo retention=bytes:1000 >"$MNT/.config/three" || fail "retention changed on a full disk"
freed "retention"
fill
crash
fusermount3 -u -z "$MNT"
start
rm "$MNT/four" || fail "rm on a full disk"
freed "rm"
fill
rm "$MNT/ns/t" && rmdir "$MNT/ns" || fail "rmdir on a full disk"
rm "$MNT/one" "$MNT/two" "$MNT/three" || fail "rm of the rest"
freed "rm of the rest"
finish
