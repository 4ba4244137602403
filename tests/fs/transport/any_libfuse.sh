#!/bin/bash
# The mount needs nothing that a stock libfuse lacks. A preloaded library refuses custom I/O, as libfuse 3.18.3 does.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
command -v cc >/dev/null || skip "no C compiler"
setup
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0

cc -shared -fPIC -o "$WORK/stock.so" -x c - <<'C' || exit 99
#include <errno.h>
int fuse_session_custom_io(void) { return -ENOTSUP; }
int fuse_session_custom_io_30(void) { return -ENOTSUP; }
int fuse_session_custom_io_317(void) { return -ENOTSUP; }
C
cc -shared -fPIC -o "$WORK/mute.so" -x c - <<<'void fuse_session_process_buf(void) {}' || exit 99

maps_shared() {
    has_linux 6.6 || leave_out "a shared mapping needs Linux 6.6" || return 0
    expect "$1: a shared mapping" "$1" "$(python3 -c 'import mmap, sys
with open(sys.argv[1], "rb") as topic:
    print(mmap.mmap(topic.fileno(), 0, access=mmap.ACCESS_READ)[:].decode())' "$MNT/$1")"
}

daemon_of_mount() { grep -o '[0-9]\+' "$DATA/lock" | head -n1; }

# survives NAME COMMAND...: a reader that waits during the command gets the next entry.
survives() {
    local name=$1 reader before
    shift
    before=$(daemon_of_mount)
    : >>"$MNT/$name"
    head -n1 "$MNT/.follow/$name" >"$WORK/got" &
    reader=$!
    eventually waits_in_open_file "$reader"
    "$@" || fail "$name: '$*' failed"
    echo "$name" >>"$MNT/$name"
    wait "$reader"
    expect "$name: the waiting reader" "$name" "$(cat "$WORK/got")"
    [ "$(daemon_of_mount)" != "$before" ] || fail "$name: the daemon is still the same"
    maps_shared "$name"
}

if is_uring_twin; then
    LD_PRELOAD=$WORK/stock.so with_uring start_here -o transport=uring
    echo uring >>"$MNT/uring"
    maps_shared uring
    expect "through io_uring" uring "$(cat "$MNT/.drain/uring")"
    finish
fi

LD_PRELOAD=$WORK/stock.so start_here -o revive=no,transport=plain
survives restart "${WALRUS:?}" restart "$MNT"
stop

LD_PRELOAD=$WORK/stock.so start_here -o revive
survives revive kill -9 "$(daemon_of_mount)"
stop

# If the replies of a libfuse do not reach the transport, the start fails and leaves no mount.
LD_PRELOAD=$WORK/mute.so refused "did not reply through the writev()" timeout "$PATIENCE" "$WALRUSFS" "$DATA" "$MNT" -f
grep -q " $MNT " /proc/mounts && fail "a mount was left"
finish
