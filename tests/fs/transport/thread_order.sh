#!/bin/bash
# The kernel sends a file's first request after the reply to its open, and the release after all other replies. Here
# different threads of the daemon get these, with no other request in between. TSan must find them ordered, also in a
# daemon that has taken over the mount.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start -o "retention=all,transport=${WALRUS_TEST_TRANSPORT:-plain}"
seq 3 >>"$MNT/jobs"
[ "${WALRUS_TEST_TRANSPORT-}" = uring ] || "$WALRUS" restart "$MNT" 2>/dev/null || fail "restart"

python3 - "$MNT" <<'PY' || fail "first and last requests"
import faulthandler, itertools, os, select, sys

faulthandler.dump_traceback_later(100, exit=True)

# Through io_uring, the caller's CPU selects the daemon's thread.
cpus = itertools.cycle(sorted(os.sched_getaffinity(0))[:2])
def move(): os.sched_setaffinity(0, [next(cpus)])
def poll(fd): assert select.select([fd], [], [], 60)[0] == [fd]
def stat(fd): os.fstat(fd)
def flush(fd): os.close(os.dup(fd))
def read(fd): assert os.read(fd, 1)
def list_names(fd): assert 'jobs' in os.listdir(fd)

uses = [(path, flags, use) for use in (poll, stat, flush, read, os.fsync) for path, flags in (
    ('jobs', os.O_RDONLY), ('.peek/jobs', os.O_RDONLY), ('.stat/jobs', os.O_RDONLY),
    ('.work/jobs', os.O_RDWR))]
uses += [('.', os.O_RDONLY, list_names)]
for turn in range(10):
    for path, flags, use in uses + [(f'new{turn}', os.O_WRONLY | os.O_CREAT, flush)]:
        fd = os.open(f'{sys.argv[1]}/{path}', flags)
        move()
        use(fd)
        move()
        os.close(fd)
PY

"$WALRUS" umount "$MNT" || fail "umount" # the successor is not a child of ours
wait "$DAEMON"
DAEMON=
finish
