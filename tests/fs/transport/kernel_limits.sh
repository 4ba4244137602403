#!/bin/bash
# A mount under fs.fuse.max_pages_limit and the request timeouts. Real values would affect every mount of the machine,
# so the daemon sees made-up ones in a mount namespace.
if [ -z "${IN_NAMESPACE-}" ]; then
    unshare --mount true 2>/dev/null || { echo "skipped: cannot create a mount namespace" >&2; exit 77; }
    IN_NAMESPACE=1 exec unshare --mount bash "$0"
fi
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
SETTINGS=/proc/sys/fs/fuse
{ mount -t tmpfs none /proc/sys/fs && mkdir $SETTINGS; } || skip "cannot hide /proc/sys/fs"

# write_once BYTES: prints the result of one write(2) to a topic with framing=write, from the end of a page.
write_once() {
    python3 - "$MNT/whole" "$1" <<'PY'
import errno, mmap, os, sys
size, start = int(sys.argv[2]), mmap.PAGESIZE - 1
try:
    print(os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND), memoryview(mmap.mmap(-1, start + size))[start:]))
except OSError as error:
    print(errno.errorcode[error.errno])
PY
}

# It calls the C library, because Python repeats a read after EINTR. With a command, it runs that while they wait.
waits_expire() {
    python3 - "$MNT" "$@" <<'PY' || fail "waiting calls did not end as they should"
import concurrent.futures, ctypes, errno, fcntl, os, subprocess, sys
libc = ctypes.CDLL(None, use_errno=True)
def error_of(call, *arguments):
    return errno.errorcode[ctypes.get_errno()] if call(*arguments) < 0 else "ok"
os.chdir(sys.argv[1])
holder = os.open("idle", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
fcntl.flock(holder, fcntl.LOCK_EX)
reader = os.open(".consume/idle", os.O_RDONLY)
with concurrent.futures.ThreadPoolExecutor() as pool:
    calls = [pool.submit(error_of, libc.read, reader, ctypes.create_string_buffer(9), 9),
             pool.submit(error_of, libc.flock, os.open("idle", os.O_RDONLY), fcntl.LOCK_EX)]
    while sys.argv[2:] and not all(call.done() for call in calls):
        subprocess.run(sys.argv[2:], check=True, stderr=subprocess.DEVNULL)
    assert [call.result() for call in calls] == ["EINTR", "ETIMEDOUT"]
os.write(holder, b"1\n")
assert os.read(reader, 9) == b"1\n"
PY
}

create_whole() {
    : >>"$MNT/whole"
    echo framing=write >"$MNT/.config/whole"
}

if is_uring_twin; then
    echo 256 >$SETTINGS/max_pages_limit
    echo 1 >$SETTINGS/max_request_timeout
    with_uring start_here -o transport=uring
    create_whole
    expect "the documented largest write" 1044480 "$(write_once 1044480)"
    waits_expire
    finish
fi

page_bytes=$(getconf PAGESIZE)
echo 8 >$SETTINGS/max_pages_limit
echo 2 >$SETTINGS/max_request_timeout
start_here -o transport=plain
grep -q "set fs.fuse.max_pages_limit to" "$WORK/stderr" || fail "no message about the size of requests"
grep -q "fs.fuse.max_request_timeout to 0" "$WORK/stderr" || fail "no message about the timeout"
create_whole
# The kernel keeps the limits with which the mount was made, and so must a successor.
echo 256 >$SETTINGS/max_pages_limit
echo 0 >$SETTINGS/max_request_timeout
waits_expire "${WALRUS:?}" restart "$MNT"
expect "the largest whole write" $((7 * page_bytes)) "$(write_once $((7 * page_bytes)))"
expect "a write that the kernel splits" EMSGSIZE "$(write_once $((30 * page_bytes)))"
expect "entries" 1 "$(wc -l <"$MNT/.records/whole")"
stop

# A remote mount without remote_timeout waits for its server.
echo 1 >$SETTINGS/max_request_timeout
# The test's server needs TLS. A build without it exits with 69 before it looks for the key.
"$WALRUS" serve -D "$WORK/unused" --cluster-key "$WORK/no-key" 2>/dev/null
if [ $? != 69 ] || leave_out "built without clusters and TLS"; then
    WALRUS_TEST_REMOTE=1 start_here
    freeze "$SERVER"
    refused "Interrupted system call" stat "$MNT/whole"
    kill -CONT "$SERVER"
    eventually stat "$MNT/whole"
fi
finish
