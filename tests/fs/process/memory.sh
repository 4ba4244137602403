#!/bin/bash
# What a busy moment took is given back: a mount at rest is as small as before, and its reclaiming thread sleeps.
. "$(dirname "$0")/../lib.sh"
export WALRUS_COMPRESS=off # it counts threads and memory, and packing would begin at any time
setup

status_of() { awk -v key="$1:" '$1 == key { print $2 }' "${2:-/proc/$DAEMON}/status"; }
threads_named() { grep -lx "$1" /proc/"$DAEMON"/task/*/comm 2>/dev/null; }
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
start -o sync=none,undo=1s # a deleted topic stays in memory while it can be restored
# The request that the loop receives into, what a ring keeps of its entries, and the heap: 1 MiB each.
allowed=$(($(status_of RssAnon) + 2048 + 1024 * $(threads_named 'walrus-uring.*' | wc -l)))
is_small() { [ "$(status_of RssAnon)" -le $allowed ] && [ "$(worker_count)" -eq 3 ]; }
comes_to_rest() {
    local i
    echo "after $1: $(status_of RssAnon) KiB, $(worker_count) workers"
    for ((i = 0; i < 300; i++)); do
        is_small && return
        sleep 0.1
    done
    fail "long after $1: $(status_of RssAnon) KiB of $allowed, $(worker_count) workers for three queues"
    finish
}
for round in 0 1; do
    rush $round
    comes_to_rest "a rush"
done

# Topics that come and go, made by a process that goes on. In their views too, if the kernel can be told to forget.
views=()
if [ "$(printf '6.18\n%s\n' "$(uname -r)" | sort -V | head -n1)" = 6.18 ]; then
    views=(.stat .config .peek .records)
else
    echo "left out before Linux 6.18: the views of deleted topics"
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
select.select([daemon], [], [])' "$DAEMON" "$MNT" "${views[@]}"
}
read -r -u "${churn[0]}" || fail "making and deleting topics"
comes_to_rest "topics came and went"

# Programs such as mkfs.xfs stat every mount, and a request wakes the thread. So the mount is detached and held open.
exec 5<"$MNT"
fusermount3 -u -z "$MNT"
thread=$(dirname "$(threads_named walrus-reclaim)")
sleeps() {
    local before
    before=$(status_of voluntary_ctxt_switches "$thread")
    sleep 2.5
    [ -n "$before" ] && [ "$(status_of voluntary_ctxt_switches "$thread")" = "$before" ]
}
# Its last round may be still to come.
sleeps || sleeps || sleeps || sleeps || fail "the thread that gives memory back goes on waking"
exec 5<&-
wait "$DAEMON" || fail "exit code of the daemon: $?"
DAEMON=
finish
