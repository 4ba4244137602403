#!/bin/bash
# Ordinary use loses nothing: refused writes, typed batches, changed framing, and programs that consume by accident.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:=walrus}"
setup
start -o topic_bytes_max=256K,batch_bytes=1K
cd "$MNT" || exit 99
walrus() { "$WALRUS" -D "$DATA" "$@"; }
noted() { grep -q -- "$1" .walrus/errors || fail "'$1' is not in the errors: $(cat .walrus/errors)"; }

# A refused write leaves no shortened entry, whether the writer stops or goes on.
# The lines exceed the limit even when they are compressed.
python3 -c 'import random, sys; sys.stdout.buffer.write(random.Random(sys.argv[1]).randbytes(750000))' "$RANDOM" |
    base64 -w 1000 >"$WORK/lines"
refused "Disk quota exceeded" dd if="$WORK/lines" of=stops bs=32768 oflag=append conv=notrunc status=none
expect "lengths after a refusal" 1000 "$(awk '{ print length }' stops | sort -u | xargs)"
python3 - <<'PY' || fail "a writer that goes on"
import errno, os

def refused(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno == errno.EDQUOT
    return False

fd = os.open('goes-on', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
os.write(fd, b'whole\nsta')
assert refused(os.write, fd, b'rt\n' + b'x' * 500000 + b'\nmid')
os.write(fd, b'dle\nnext\nla')
assert refused(os.write, fd, b'st\n' + b'x' * 500000 + b'\n')
assert refused(os.fsync, fd)
os.close(fd)
assert open('goes-on').read() == 'whole\nnext\n'
PY
noted "goes-on: dropped 7 bytes of a line"

# A framing that the command line sets reaches a writer that is open already.
exec 7>>framed
walrus topic config framed --framing write >/dev/null
printf 'a\nb\n' >"$WORK/two"
cat "$WORK/two" >&7
exec 7>&-
expect "one entry without a delimiter" "4 entries 1" "$(wc -c <framed) $(grep '^entries' .stat/framed)"

# Batches as editors save them.
n=0
for text in 'T\ta\nCOMMIT\n\n' 'T\ta\n\n commit # done\n' 'T\ta\nCOMMIT' '\xef\xbb\xbfT\ta\nCOMMIT\r\n'; do
    n=$((n + 1))
    printf '%b' "${text/T\\t/batch$n\\t}" >"$WORK/text"
    cat "$WORK/text" >.batch || fail "batch $text"
    expect "batch $text" a "$(cat "batch$n")"
done
printf 'crlf\ta\r\nCOMMIT\r\n' >.batch
expect "CR stays in the payload" $'a\r' "$(cat crlf)"
python3 - <<'PY' || fail "a last COMMIT without its newline"
import os
fd = os.open('.batch', os.O_RDWR)
os.write(fd, b'asked\ta\nCOMMIT')
assert os.read(fd, 100).startswith(b'OK entries=1 ')
os.write(fd, b'missing/topic\ta\nCOMMIT')
try:
    os.close(fd)
    raise SystemExit('close(2) hid a failed commit')
except FileNotFoundError:
    pass
PY
printf 'large\t%02000d\nCOMMIT\n' 0 >"$WORK/text"
refused "File too large" dd if="$WORK/text" of=.batch bs=4k status=none
noted "limit of 1024 bytes; .*-o batch_bytes"
printf 'a\033[2J\302\233\tx\n' >"$WORK/text"
refused "Invalid argument" dd if="$WORK/text" of=.batch status=none
noted 'a\\x1[bB]\[2J\\x[cC]2\\x9[bB]'

refused "File name too long" mkdir "$(printf 'n%.0s' {1..256})"
noted "ENAMETOOLONG .*255 .*1023"
refused "Invalid argument" touch .hidden
noted "EINVAL .*invalid name '.hidden'"

# Some programs are known to open with O_NONBLOCK out of habit. Other programs consume.
seq 5 >>work
cp "$(command -v dd)" "$WORK/somereader"
for program in scp lftp "tmux: client" "tmux: server" shellcheck; do
    cp "$(command -v dd)" "$WORK/$program"
    "$WORK/$program" if=work iflag=nonblock of=/dev/null status=none
    expect "$program consumes nothing" 0 "$(cat .cursor/work)"
done
head -n 1 .drain/work >/dev/null
"$WORK/somereader" if=work iflag=nonblock of=/dev/null status=none
expect "another program consumes" 5 "$(cat .cursor/work)"

# A deleted topic comes back with its cursor, also under another name while the kernel still knows the old one.
seq 10 >>kept
head -n 1 .drain/kept >/dev/null
exec 7<kept
rm kept
echo other >kept
walrus topic restore kept --as back >/dev/null || fail "restore"
expect "restored" "10 1 other" "$(wc -l <back) $(cat .cursor/back) $(cat kept)"
exec 7<&-
expect "undo in force" "undo=1d undo_bytes=1073741824" "$(grep '^undo' .walrus/options | xargs)"
expect "undo in stat" "undo while the disk has room, consumed entries stay, and deleted topics stay for 24h00m" \
    "$(walrus stat | grep '^undo' | xargs)"

# chmod and chown through two nodes of one topic do not undo each other.
if has_root; then
    python3 - <<'PY' || fail "chmod beside chown"
import os
from concurrent.futures import ThreadPoolExecutor

fds = [os.open('shared', os.O_WRONLY | os.O_CREAT | os.O_APPEND) for _ in range(2)]

def change(set_value, get_value):
    fd = fds.pop()
    for count in range(500):
        set_value(fd, count % 512)
        assert get_value(os.fstat(fd)) == count % 512

with ThreadPoolExecutor() as pool:
    for job in (pool.submit(change, os.fchmod, lambda st: st.st_mode & 0o777),
                pool.submit(change, lambda fd, uid: os.fchown(fd, uid, -1), lambda st: st.st_uid)):
        job.result()
PY
fi

# getfattr says when the kernel's limits leave attributes out.
long=$(printf 'g%.0s' {1..200})
expect "a complete list" "" "$(getfattr -d work | grep truncated)"
for n in {1..60}; do
    mkdir ".cursor/@$long$n" && echo begin >".cursor/@$long$n/work"
done
getfattr -d work >"$WORK/listed" || fail "getfattr with many groups"
omitted=$(sed -n 's/^user.walrus.truncated="\([0-9]*\) .*/\1/p' "$WORK/listed")
expect "listed and omitted" "$(grep -c '^group' .stat/work)" "$(($(grep -c '^user.walrus.group' "$WORK/listed") + ${omitted:-0}))"
cd / || exit 99
stop

# A commit of small entries is an io_uring submission, unless batch_io=auto.
submissions() { awk '/^SqTail/ { sum += $2 } END { print sum + 0 }' /proc/"$(serving_process)"/fdinfo/* 2>/dev/null; }
for choice in uring auto; do
    start -o "batch_io=$choice,sync=none,transport=plain"
    if ! grep -q '^io_uring=no' "$MNT/.walrus/options" || leave_out "a part needs io_uring"; then
        printf 'ring\ta\nCOMMIT\n' >"$MNT/.batch"
        for lines in $'ring\ta' $'ring\ta\nring\tb'; do
            before=$(submissions)
            cat <<<"$lines"$'\nCOMMIT' >"$MNT/.batch"
            used=auto
            [ "$(submissions)" -gt "$before" ] && used=uring
            expect "batch_io=$choice" "$choice" "$used"
        done
        echo queue=yes >"$MNT/.config/ring"
        before=$(submissions)
        cat <<<$'ring\ta\nCOMMIT' >"$MNT/.batch"
        expect "submissions for a queue" "$before" "$(submissions)"
        rm "$MNT/ring"
    fi
    stop
done

# A killed writer's half line is no job. The errors have its text.
start
bash -c 'exec python3 -c "import os; os.write(1, b\"delete cache/17\ndelete cache\"); os.kill(os.getpid(), 9)"' >>"$MNT/half"
printf 'delete cache/18' >>"$MNT/half"
expect "jobs" "delete cache/17,delete cache/18" "$(paste -sd, "$MNT/half")"
grep -q "the line: delete cache$" "$MNT/.walrus/errors" || fail "no last words: $(cat "$MNT/.walrus/errors")"
yes job-1 | head -c 4096 | tee -a "$MNT/passed" >/dev/null || fail "tee of 4 KiB"
expect "the last line of 4 KiB" "job-" "$(tail -n 1 "$MNT/passed")"
stop

# A daemon that cannot read its callers' names says so once.
if unshare --pid --fork true 2>/dev/null || leave_out "a part needs a PID namespace"; then
    printf '#!/bin/sh\nexec unshare --pid --fork --kill-child "%s" "$@"\n' "$(command -v "$WALRUSFS")" >"$WORK/apart"
    chmod +x "$WORK/apart"
    ASAN_OPTIONS=detect_leaks=0 WALRUSFS=$WORK/apart start # the leak check cannot find its threads in this /proc
    for n in 1 2; do
        dd if="$MNT/work" iflag=nonblock of=/dev/null status=none
    done
    expect "notes on names" 1 "$(grep -v times= "$MNT/.walrus/errors" | grep -c "cannot read callers' names")"
    # A tail that it cannot see takes nothing.
    seq 50 >>"$MNT/unseen"
    refused "Illegal seek" tail -f "$MNT/.consume/unseen"
    refused "Illegal seek" tail -n 1 "$MNT/.drain/unseen"
    expect "entries after an unseen tail" 50 "$(wc -l <"$MNT/.drain/unseen")"
fi
finish
