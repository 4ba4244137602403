#!/bin/bash
# How requests come: FUSE-over-io_uring or the device; whatever fails on the way, the mount answers or is not there.
# All that needs the kernel's switch runs only in the twin.
. "$(dirname "$0")/../lib.sh"
setup
export ASAN_OPTIONS=${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0

# How the mount that was started last is served.
through() {
    grep "^walrusfs: serving" "$WORK/stderr" | tail -n1 | sed 's/.* through //'
}

# The mount answers, to many at a time.
works() {
    local i pids=()
    for i in 1 2 3 4 5 6 7 8; do
        timeout "$PATIENCE" bash -c "for n in 1 2 3 4 5; do echo $1 >>'$MNT/works' || exit 1; done; ls '$MNT' >/dev/null" &
        pids+=($!)
    done
    for i in "${pids[@]}"; do
        wait "$i" || fail "$1: the mount does not answer"
    done
    expect "$1: lines" 40 "$(timeout "$PATIENCE" grep -c "^$1\$" "$MNT/works")"
}

# --- without it ---
start_here -o transport=plain
expect "asked for" "/dev/fuse (-o transport=plain)" "$(through)"
works plain
stop
timeout "$PATIENCE" "$WALRUSFS" "$DATA" "$MNT" -o transport=pigeon 2>/dev/null
expect "no such transport" 64 $?
is_uring_twin || finish

command -v cc >/dev/null || skip "no C compiler, to make things fail"
with_switch N start_here -o revive=no
[[ $(through) == "/dev/fuse (switched off: $URING_SWITCH is N); only io_uring is off" ]] || fail "switched off: $(through)"
works off
stop
with_switch N timeout "$PATIENCE" "$WALRUSFS" "$DATA" "$MNT" -o transport=uring 2>"$WORK/message"
expect "demanded, and switched off" 69 $?
grep -q "transport=uring: switched off" "$WORK/message" || fail "message: $(cat "$WORK/message")"
mountpoint -q "$MNT" && fail "mounted all the same"

# --- with it ---
none_in_iowait() { holds_in_time grep -qx "procs_blocked 0" /proc/stat; }
others_wait=no
none_in_iowait || others_wait=yes
with_uring start_here -o revive=no
[[ $(through) == "io_uring, "* ]] || fail "switched on: $(through)"
works uring
refused "mount with -o transport=plain" "${WALRUS:?}" restart "$MNT"
works refused
# Waiting for requests is not waiting for a disk: top would show 100 % iowait. Linux 6.14 cannot be told so.
if [ $others_wait = no ] && has_linux 6.15 || leave_out "the check of iowait needs Linux 6.15 and an idle disk"; then
    none_in_iowait || fail "an idle mount counts as iowait"
fi
resident=$(awk '/^VmRSS/ { print $2 }' "/proc/$DAEMON/status")
echo "resident: $resident KiB"
# Large requests side by side; what they touched is given back.
for i in 1 2 3 4 5 6 7 8; do
    dd if=/dev/zero of="$MNT/large$i" bs=1M count=20 conv=notrunc oflag=append status=none &
done
wait_for_jobs=$(jobs -p | grep -v "^$DAEMON$")
# shellcheck disable=SC2086
wait $wait_for_jobs
stop

# Those who wait use nothing up: more of them than entries were registered.
with_uring start_here -o revive=no
: >"$MNT/lock"
exec 8>>"$MNT/lock"
flock 8
pids=()
for ((i = 0; i < 300; i++)); do
    flock "$MNT/lock" true 8>&- &
    pids+=($!)
done
for pid in "${pids[@]}"; do
    eventually waits_in_open_file "$pid" || break
done
works waiting
exec 8>&-
for pid in "${pids[@]}"; do
    wait "$pid" || fail "a waiter of many"
done
stop

# --- ends under load: nobody hangs ---
# The topic's directory exists only in the mount, so each client exits when the mount is gone.
topic=$MNT/load/t
for how in TERM KILL unmount abort; do
    with_uring start_here -o revive=no,sync=every:10ms
    mkdir "$MNT/load"
    : >"$topic"
    pids=()
    for ((i = 0; i < 12; i++)); do
        case $((i % 4)) in
        0) bash -c "while echo x >>'$topic'; do :; done" 2>/dev/null & ;;
        1) dd if=/dev/zero of="$topic" bs=300k oflag=append conv=notrunc status=none 2>/dev/null & ;;
        2) bash -c "while cat '$topic'; do :; done" >/dev/null 2>&1 & ;;
        3) bash -c "while dd if=/dev/zero of='$topic' bs=100 count=20 oflag=append,dsync conv=notrunc; do :; done" 2>/dev/null & ;;
        esac
        pids+=($!)
    done
    eventually test -s "$topic"
    sleep 1 # of load
    case $how in
    TERM) kill -TERM $DAEMON ;;
    KILL) kill -KILL $DAEMON ;;
    unmount) fusermount3 -u -z "$MNT" && kill -TERM $DAEMON ;;
    abort) { echo 1 >"/sys/fs/fuse/connections/$(stat -c %d "$MNT")/abort"; } 2>/dev/null || kill -TERM $DAEMON ;;
    esac
    holds_in_time process_has_exited $DAEMON || { fail "$how: the daemon goes on"; kill -KILL $DAEMON; }
    wait $DAEMON
    status=$?
    [ $how = KILL ] || expect "$how: exit code" 0 $status
    DAEMON=
    fusermount3 -u -z -q "$MNT" 2>/dev/null
    for pid in "${pids[@]}"; do
        holds_in_time process_has_exited "$pid" || { fail "$how: a client hangs"; kill -KILL "${pids[@]}"; }
    done
    wait "${pids[@]}" 2>/dev/null
    rm -rf "$DATA" "$MNT"
    mkdir "$MNT"
done

# --- failures on the way ---
cat >"$WORK/broken.c" <<'C'
#include <dlfcn.h>
#include <errno.h>
#include <liburing.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
static int is(const char *how)
{
    const char *wanted = getenv("BREAK");
    return wanted != NULL && strcmp(wanted, how) == 0;
}
static atomic_int rings;
static _Thread_local struct io_uring *own_ring;
int io_uring_queue_init_params(unsigned entries, struct io_uring *ring, struct io_uring_params *p)
{
    int (*real)(unsigned, struct io_uring *, struct io_uring_params *) = dlsym(RTLD_NEXT, "io_uring_queue_init_params");
    if ((p->flags & IORING_SETUP_SQE128) != 0) {
        int number = atomic_fetch_add(&rings, 1);
        own_ring = ring;
        if (is("setup") || (is("setup-second") && number == 1)) {
            return -EPERM;
        }
    }
    return real(entries, ring, p);
}
int io_uring_submit(struct io_uring *ring)
{
    int (*real)(struct io_uring *) = dlsym(RTLD_NEXT, "io_uring_submit");
    static atomic_int registers;
    struct io_uring_sqe *sqe = ring->sq.sqes;
    int is_register = (ring->flags & IORING_SETUP_SQE128) != 0 && ring->sq.sqe_tail - ring->sq.sqe_head > 0;
    if (is_register) {
        sqe = &ring->sq.sqes[(ring->sq.sqe_head & *ring->sq.kring_mask) << 1];
        is_register = sqe->opcode == IORING_OP_URING_CMD && sqe->cmd_op == 1;
    }
    if (!is_register && (ring->flags & IORING_SETUP_SQE128) != 0 && is("enter")) {
        return -EPERM;
    }
    /* The one that tells the kernel to give up has a small ring. */
    if (is_register && *ring->sq.kring_entries > 8) {
        int number = atomic_fetch_add(&registers, 1);
        if (is("refused") || (is("refused-second") && number == 1)) {
            ((unsigned short *)sqe->cmd)[8] = 0xffff;
        } else if (is("lost") || (is("lost-second") && number == 1)) {
            return -EIO;
        } else if (is("late") && number == 1) {
            sleep(8);
        }
    }
    return real(ring);
}
/* The daemon registers all entries but the first of each CPU through this call. */
/* Versions of liburing declare it with different types. */
int enter2(unsigned, unsigned, unsigned, unsigned, sigset_t *, size_t) __asm__("io_uring_enter2");
int enter2(unsigned fd, unsigned count, unsigned wanted, unsigned flags, sigset_t *mask, size_t size)
{
    int (*real)(unsigned, unsigned, unsigned, unsigned, sigset_t *, size_t) = dlsym(RTLD_NEXT, "io_uring_enter2");
    for (unsigned i = 0; own_ring != NULL && is("refused-later") && i < *own_ring->sq.kring_entries; i++) {
        struct io_uring_sqe *sqe = &own_ring->sq.sqes[i << 1];
        if (sqe->opcode == IORING_OP_URING_CMD && sqe->cmd_op == 1) {
            sqe->len = 1;
        }
    }
    return real(fd, count, wanted, flags, mask, size);
}
/* libfuse 3.18 starts its own rings if it sees the offer: bit 9 of the fifth word of INIT, after the header. */
void fuse_session_process_buf(void *session, const struct { size_t size; int flags; unsigned *words; } *buffer)
{
    void (*real)(void *, const void *) = dlsym(RTLD_NEXT, "fuse_session_process_buf");
    if (buffer->words[1] == 26 && is("offer")) {
        dprintf(2, "libfuse sees the offer: %s\n", (buffer->words[14] & 1u << 9) != 0 ? "yes" : "no");
    }
    real(session, buffer);
}
C
if cc -shared -fPIC -O1 -o "$WORK/broken.so" "$WORK/broken.c" 2>"$WORK/cc"; then
    for how in setup setup-second enter refused refused-second lost lost-second; do
        export BREAK=$how
        LD_PRELOAD="$WORK/broken.so" with_uring start_here -o revive=no
        case $(through) in
        "io_uring,"*) [ "$(nproc)" -lt 2 ] && [[ $how == *second ]] || fail "$how: nothing was broken" ;;
        "/dev/fuse ("*) ;;
        *) fail "$how: $(through)" ;;
        esac
        echo "$how: $(through)"
        works "$how"
        rm -f "$MNT/works"
        stop
        LD_PRELOAD="$WORK/broken.so" with_uring timeout "$PATIENCE" "$WALRUSFS" "$DATA" "$MNT" -o transport=uring 2>"$WORK/message"
        status=$?
        [ $status -ne 0 ] && [ $status -ne 124 ] || [[ $how == *second ]] || fail "$how: demanded, exit code $status"
        fusermount3 -u -q "$MNT" 2>/dev/null
        mountpoint -q "$MNT" && fail "$how: a mount was left"
    done
    if [ "$(nproc)" -ge 2 ] || leave_out "a late second ring needs two CPUs"; then
        # There is no safe way on: the mount goes, and says so.
        export BREAK=late
        LD_PRELOAD="$WORK/broken.so" with_uring timeout "$PATIENCE" "$WALRUSFS" -o revive=no "$DATA" "$MNT" 2>"$WORK/message"
        status=$?
        [ $status -ne 0 ] && [ $status -ne 124 ] || fail "late: exit code $status"
        grep -q "registered" "$WORK/message" || fail "late: $(cat "$WORK/message")"
        mountpoint -q "$MNT" && fail "late: a mount was left"
    fi
    export BREAK=refused-later
    LD_PRELOAD="$WORK/broken.so" with_uring timeout "$PATIENCE" "$WALRUSFS" -f -o revive=no "$DATA" "$MNT" 2>"$WORK/message"
    expect "exit code after an entry was refused later" 71 $?
    grep -q "refused a ring entry" "$WORK/message" || fail "refused later: $(cat "$WORK/message")"
    mountpoint -q "$MNT" && fail "refused later: a mount was left"
    export BREAK=offer
    for transport in uring plain; do
        LD_PRELOAD="$WORK/broken.so" with_uring start_here -o "revive=no,transport=$transport"
        expect "transport=$transport" "libfuse sees the offer: no" "$(grep "sees the offer" "$WORK/stderr" | tail -n1)"
        stop
    done
    unset BREAK
else
    leave_out "cannot build against liburing: $(head -n1 "$WORK/cc")"
fi

# Forbidden by seccomp, in the two ways that are met.
real=$WALRUSFS
for call in "io_uring_setup 1" "io_uring_setup 38" "io_uring_enter 1"; do
    # shellcheck disable=SC2086
    forbid $call
    WALRUSFS=$WORK/forbidden
    with_uring start_here -o revive=no
    [[ $(through) == "/dev/fuse (io_uring: "* ]] || fail "forbidden ($call): $(through)"
    works forbidden
    rm -f "$MNT/works"
    stop
    WALRUSFS=$real
done
finish
