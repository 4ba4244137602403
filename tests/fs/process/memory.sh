#!/bin/bash
# What a busy moment took is given back: a mount at rest is as small as before, and its reclaiming thread sleeps.
# With the argument `quick`, it ends after the first rush.
. "$(dirname "$0")/../lib.sh"
setup

status_of() { awk -v key="$1:" '$1 == key { print $2 }' "${2:-/proc/$(serving_process)}/status"; }
threads_named() { grep -lx "$1" /proc/"$(serving_process)"/task/*/comm 2>/dev/null; }
worker_count() { threads_named walrus-worker | wc -l; }

# Large requests side by side, which wait for syncs and so each have a worker or a buffer of their own.
rush() {
    local pids=() i
    for ((i = 0; i < 16; i++)); do
        { dd if="$WORK/lines" of="$MNT/t$i" bs=1M oflag=append,dsync conv=notrunc status=none && cmp "$WORK/lines" "$MNT/t$i" -i "0:$(($1 * bytes))"; } &
        pids+=($!)
    done
    for i in "${pids[@]}"; do
        wait "$i" || fail "rush $1"
    done
}

seq -f '%099g' 40000 >"$WORK/lines"
bytes=$(stat -c %s "$WORK/lines")
# A deleted topic stays in memory while it can be restored. A read of a pack fills a cache that is never given back, so
# the rushes need plain blocks, and a later step packs them.
start -o sync=none,undo=1s,compress_delay=1h
# The request that the loop receives into, what a ring keeps of its entries, and the heap: 1 MiB each.
allowed=$(($(status_of RssAnon) + 2048 + 1024 * $(threads_named 'walrus-uring.*' | wc -l)))
is_small() { [ "$(status_of RssAnon)" -le $allowed ] && [ "$(worker_count)" -eq 4 ]; }
comes_to_rest() {
    echo "after $1: $(status_of RssAnon) KiB, $(worker_count) workers"
    holds_in_time is_small && return
    fail "long after $1: $(status_of RssAnon) KiB of $allowed, $(worker_count) workers for four queues"
    finish
}
for round in 0 1; do
    rush $round
    comes_to_rest "a rush"
    [ "${1-}" != quick ] || finish
done
"${WALRUS:?}" -D "$DATA" compress >/dev/null || fail "compress"
comes_to_rest "packing"

# Topics that come and go, made by a process that goes on. In their views too, if the kernel can be told to forget.
views=()
if has_linux 6.18 || leave_out "forgetting the views of deleted topics needs Linux 6.18"; then
    views=(.stat .config .peek .records)
fi
coproc churn {
    exec python3 -c '
import os, select, sys
daemon = os.pidfd_open(int(sys.argv.pop(1)))
os.chdir(sys.argv[1])
names = [f"passing{i}" for i in range(4000)]
for name in names:
    open(name, "x").close()
    for view in sys.argv[2:]:
        os.stat(f"{view}/{name}")
for name in names:
    os.unlink(name)
os.chdir("/")
print("done", flush=True)
select.select([daemon], [], [])' "$(serving_process)" "$MNT" "${views[@]}"
}
read -r -u "${churn[0]}" || fail "making and deleting topics"
comes_to_rest "topics came and went"

# The cache of decoded packs holds 16 MiB. Five decoders, and eight frames that are decoded ahead, take about 1 MiB each.
for i in 0 1 2 3; do
    cmp "$MNT/t$i" <(cat "$WORK/lines" "$WORK/lines") || fail "packed topic $i"
done
allowed=$((allowed + (16 + 5 + 8) * 1024))
comes_to_rest "reading packs"

# Programs such as mkfs.xfs stat every mount, and a request wakes the thread. So the mount is detached and held open.
exec 5<"$MNT"
fusermount3 -u -z "$MNT"
thread=$(dirname "$(threads_named walrus-reclaim)")
# True if the thread waits without a timeout, which is the fourth argument of futex(2).
has_no_round_to_come() { [ "$(cut -d ' ' -f 5 "$thread/syscall")" = 0x0 ]; }
if ! cat "$thread/syscall" >/dev/null; then
    leave_out "reading the system call of a thread needs the right to trace it"
    has_no_round_to_come() { true; }
fi
# True if nothing wakes it for longer than a round, which takes two seconds.
sleeps() {
    local before
    has_no_round_to_come || return
    before=$(status_of voluntary_ctxt_switches "$thread")
    sleep 2.5
    has_no_round_to_come && [ -n "$before" ] && [ "$(status_of voluntary_ctxt_switches "$thread")" = "$before" ]
}
holds_in_time sleeps || fail "the thread that gives memory back goes on waking"
exec 5<&-
wait "$DAEMON" || fail "exit code of the daemon: $?"
DAEMON=
finish
