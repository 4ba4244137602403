# Sourced by the tests of the mount. Each test has a directory of its own with a data directory and a mount point, and takes
# them away at its end. Wanted from the environment: WALRUSFS (path of the daemon); WALRUS_TEST_DATA (a directory of *.log files;
# lines are made up without it).
# shellcheck shell=bash
set -u

: "${WALRUSFS:=walrusfs}"
WORK=
MNT=
DATA=
DAEMON=
SERVER=
FAILURES=0
PATIENCE=${WALRUS_TEST_PATIENCE:-90} # the seconds after which a wait fails
SWITCH_BEFORE=
FS_TESTS=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
RANDOM=${WALRUS_TEST_SEED:-$RANDOM}

# skip REASON: ends the test. A check that has already failed still counts.
skip() {
    echo "skipped: $*" >&2
    [ "$FAILURES" -eq 0 ] || exit 1
    exit 77
}

# leave_out REASON: reports a part that cannot run. It returns 1, for `if is_root || leave_out "X needs root"; then`.
leave_out() {
    echo "skipped: $*" >&2
    return 1
}

is_root() { [ "$EUID" = 0 ]; }

# has_linux VERSION: the kernel is at least that new.
has_linux() { printf '%s\n' "$1" "$(uname -r)" | sort -C -V; }

fail() {
    echo "FAILED: $*" >&2
    FAILURES=$((FAILURES + 1))
}

# expect NAME WANTED GOT
expect() {
    [ "$2" = "$3" ] || fail "$1: wanted '$2', got '$3'"
}

# same NAME FILE_WANTED FILE_GOT
same() {
    cmp -s -- "$2" "$3" || fail "$1: $(cmp -- "$2" "$3" 2>&1)"
}

# refused MESSAGE COMMAND...: it fails, and says so (an errno in the words of coreutils).
refused() {
    local wanted=$1 message
    shift
    message=$(LC_ALL=C "$@" 2>&1) && fail "'$*' worked"
    [[ $message == *"$wanted"* ]] || fail "'$*': wanted '$wanted', got '$message'"
}

# holds_in_time COMMAND...: waits until the command succeeds. Returns 1 after $PATIENCE seconds.
holds_in_time() {
    local until=$((SECONDS + PATIENCE))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$until" ] || return 1
        sleep 0.02
    done
}

# eventually COMMAND...: the same, but the test fails if the command never succeeds.
eventually() {
    holds_in_time "$@" || { fail "waited for: $*"; return 1; }
}

# process_has_exited PID: also true of a zombie.
process_has_exited() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }

# has_no_thread PID: the first thread of a killed process can be a zombie while the others still have its files.
has_no_thread() { ! grep -qs '^State:.[^Z]' "/proc/$1"/task/*/status; }

# The process that serves the mount. $DAEMON is the job, which is that process's keeper unless the mount has revive=no.
serving_process() {
    if grep -qsx walrus-keeper "/proc/$DAEMON/comm"; then
        pgrep -n -P "$DAEMON" -r D,R,S,T,t -x "$(basename "$WALRUSFS" | cut -c 1-15)|walrusfs"
    else
        echo "$DAEMON"
    fi
}

# waits_in_open_file PID: the process has opened its first file, and waits for an answer of a mount.
waits_in_open_file() { [[ $(<"/proc/$1/wchan") == *request_wait* ]] && [ -L "/proc/$1/fd/3" ]; }

# freeze PID: stops a process with SIGSTOP. All its threads go on until one of them has taken the signal, so wait for that.
freeze() {
    kill -STOP "$1"
    holds_in_time grep -q '^State:.T' "/proc/$1"/task/*/status || fail "process $1 does not stop"
}

cleanup() {
    trap - EXIT
    restore_switch
    [ -n "$MNT" ] && fusermount3 -u -z -q "$MNT" 2>/dev/null
    [ -n "$DAEMON" ] && kill -9 "$DAEMON" 2>/dev/null
    [ -n "$SERVER" ] && kill -9 "$SERVER" 2>/dev/null
    wait 2>/dev/null
    [ -n "$MNT" ] && chattr -i "$MNT" 2>/dev/null # -o guard
    [ -n "$WORK" ] && rm -rf -- "$WORK"
}

setup() {
    command -v "$WALRUSFS" >/dev/null || skip "no walrusfs; set WALRUSFS"
    command -v fusermount3 >/dev/null || skip "no fusermount3"
    [ -r /dev/fuse ] && [ -w /dev/fuse ] || skip "no access to /dev/fuse"
    WORK=$(mktemp -d "${TMPDIR:-/tmp}/walrusfs-test.XXXXXX") || exit 99
    MNT=$WORK/mnt
    DATA=$WORK/data
    mkdir "$MNT"
    trap cleanup EXIT
    # A test whose daemon has died may run into its time limit. The daemon's last messages say why.
    trap 'tail -n 200 "$WORK/stderr" >&2; exit 130' INT TERM
}

URING_SWITCH=/sys/module/fuse/parameters/enable_uring

restore_switch() {
    [ -z "$SWITCH_BEFORE" ] || echo "$SWITCH_BEFORE" >"$URING_SWITCH"
    SWITCH_BEFORE=
}

# with_switch Y|N COMMAND...: runs it with FUSE-over-io_uring switched on or off in the kernel, and puts the switch back. A mount that is
# made meanwhile keeps what it has. The switch also affects the mounts of other tests, so the test must be registered to run alone.
with_switch() {
    local status wanted=$1
    shift
    if [ -z "${WALRUS_TEST_ALONE-}" ]; then
        echo "FAILED: $URING_SWITCH affects the whole machine; only a test with WALRUS_TEST_ALONE may change it" >&2
        exit 99
    fi
    [ -w "$URING_SWITCH" ] || skip "no FUSE-over-io_uring here, or nobody who may switch it on"
    exec 99>/tmp/walrusfs-test.uring.lock # tests/systems/campaign.py takes it too
    flock 99
    SWITCH_BEFORE=$(cat "$URING_SWITCH")
    echo "$wanted" >"$URING_SWITCH" || skip "no FUSE-over-io_uring here: cannot switch it on"
    "$@" 99>&-
    status=$?
    restore_switch
    exec 99>&-
    return $status
}

# True in the test "NAME through io_uring", which the third column of mount_tests registers to run alone.
is_uring_twin() { [ "${WALRUS_TEST_TRANSPORT-}" = uring ]; }

# Whether there can be a mount through io_uring: neither the switch nor io_uring itself is out of reach.
has_uring() {
    [ -w "$URING_SWITCH" ] && python3 - <<'PYTHON'
import ctypes, errno, sys
libc = ctypes.CDLL(None, use_errno=True)
libc.syscall(425, 1, None)  # io_uring_setup, which without memory for its answer makes nothing
sys.exit(ctypes.get_errno() in (errno.EPERM, errno.ENOSYS))
PYTHON
}

with_uring() {
    has_uring || skip "no FUSE-over-io_uring here, or nobody who may switch it on"
    with_switch Y "$@"
}

# start [OPTION...]: mounts, in the foreground of a job of ours so that its process id is known. WALRUS_TEST_TRANSPORT=uring: through
# io_uring.
start() {
    if is_uring_twin; then
        with_uring start_here -o transport=uring "$@"
    else
        start_here "$@"
    fi
}

server_is_up_or_gone() { grep -q "^walrusfs: serving" "$WORK/server" || ! kill -0 "$SERVER"; }

# WALRUS_TEST_REMOTE=1: `walrus serve` holds the log, and the mount is a remote one. Both get the options, except -d.
start_server() {
    local port option options=()
    for option; do
        [ "$option" = -d ] || options+=("$option")
    done
    if [ ! -e "$WORK/key" ]; then
        "$WALRUS" cluster key "$WORK/key" >/dev/null
        (umask 077 && "$WALRUS" credential create test --cluster-key "$WORK/key" --rights read,write,admin >"$WORK/credential")
    fi
    : >"$WORK/server"
    RUST_LOG=info "$WALRUS" serve -D "$DATA" --port 0 --cluster-key "$WORK/key" "${options[@]}" 2> >(tee -a "$WORK/server" | grep --line-buffered -v "^walrusfs: serving" >>"$WORK/stderr") &
    SERVER=$!
    holds_in_time server_is_up_or_gone
    port=$(sed -n 's/.*listening for clients on [^ ]*:\([0-9]*\).*/\1/p' "$WORK/server")
    SOURCE=("walrus://127.0.0.1:$port" -o "credential=$WORK/credential")
}

# stop_server SIGNAL
stop_server() {
    [ -n "$SERVER" ] && kill "-$1" "$SERVER" && wait "$SERVER" 2>/dev/null
    SERVER=
}

# daemon_is_up_or_gone COUNT: sets is_up once the daemon has said more than COUNT times that it serves.
daemon_is_up_or_gone() {
    [ "$(grep -c "^walrusfs: serving" "$WORK/stderr")" -gt "$1" ] && mountpoint -q "$MNT" && is_up=yes || ! kill -0 "$DAEMON"
}

start_here() {
    local before is_up=no SOURCE=("$DATA")
    stop_server TERM
    [ -z "${WALRUS_TEST_REMOTE-}" ] || start_server "$@"
    before=$(grep -c "^walrusfs: serving" "$WORK/stderr" 2>/dev/null)
    "$WALRUSFS" "${SOURCE[@]}" "$MNT" -f "$@" 2>>"$WORK/stderr" &
    DAEMON=$!
    holds_in_time daemon_is_up_or_gone "${before:-0}"
    [ $is_up = no ] || return 0
    cat "$WORK/stderr" >&2
    echo "FAILED: the mount did not come up" >&2
    exit 1
}

# A mount that is busy fails the test and is detached.
unmount() {
    fusermount3 -u "$MNT" && return
    fuser -vm "$MNT"
    fail "unmount, called from line ${BASH_LINENO[*]}"
    fusermount3 -u -z -q "$MNT"
    return 1
}

# Unmounts, waits for the daemon and leaves its exit code in STOPPED.
stop() {
    unmount || kill -TERM "$DAEMON"
    wait "$DAEMON"
    STOPPED=$?
    DAEMON=
    stop_server TERM
    expect "exit code of the daemon" 0 "$STOPPED"
}

# Kills the daemon as a crash would, and its keeper first, so that it stays dead.
crash() {
    local serving
    serving=$(serving_process)
    kill -9 "$DAEMON" "$serving" 2>/dev/null
    wait "$DAEMON" 2>/dev/null
    holds_in_time has_no_thread "$serving" || fail "the daemon outlives its kill"
    DAEMON=
    stop_server KILL
}

# forbid CALL ERRNO: makes $WORK/forbidden, which is the daemon where this system call fails so.
forbid() {
    local number
    number=$(printf '#include <sys/syscall.h>\nSYS_%s\n' "$1" | cc -E -P - | tail -n 1)
    [ -x "$WORK/forbid" ] || cc -o "$WORK/forbid" "$FS_TESTS/forbid.c" || fail "cannot build the launcher"
    printf '#!/bin/sh\nexec "%s" %s %s "%s" "$@"\n' "$WORK/forbid" "$number" "$2" "$(command -v "$WALRUSFS")" >"$WORK/forbidden"
    chmod +x "$WORK/forbidden"
}

finish() {
    if [ -n "$DAEMON" ]; then
        stop
    fi
    if grep -qE 'AddressSanitizer|LeakSanitizer|ThreadSanitizer|runtime error' "$WORK/stderr" 2>/dev/null; then
        cat "$WORK/stderr" >&2
        fail "a sanitizer reported"
    fi
    [ "$FAILURES" -eq 0 ] || exit 1
    echo "ok"
    exit 0
}

# Fills the array LOGS with three files of lines of uneven length, the second without a newline at its end.
find_logs() {
    LOGS=()
    if [ -n "${WALRUS_TEST_DATA:-}" ]; then
        local file
        for file in "$WALRUS_TEST_DATA"/*.log; do
            [ -f "$file" ] && LOGS+=("$file")
        done
        [ "${#LOGS[@]}" -gt 0 ] || skip "no *.log in WALRUS_TEST_DATA=$WALRUS_TEST_DATA"
        return
    fi
    local n
    for n in 1 2 3; do
        awk -v n="$n" 'BEGIN { srand(n); for (i = 1; i <= 2000; i++) { s = "line " i " of log " n " ";
            k = int(rand() * 200); for (j = 0; j < k; j++) s = s sprintf("%c", 33 + int(rand() * 90)); print s } }' \
            >"$WORK/made$n.log"
        LOGS+=("$WORK/made$n.log")
    done
    truncate -s -1 "$WORK/made2.log"
}

# The file with a newline at its end whether it had one or not.
with_last_newline() {
    cat -- "$1"
    if [ -n "$(tail -c1 -- "$1" | tr -d '\n')" ]; then
        echo
    fi
}
