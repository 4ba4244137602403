#!/bin/bash
# What a busy moment took is given back: a mount at rest is as small as before, and its reclaiming thread sleeps.
. "$(dirname "$0")/lib.sh"
setup

status_of() { awk -v key="$1:" '$1 == key { print $2 }' "${2:-/proc/$DAEMON}/status"; }
threads_named() { grep -lx "$1" /proc/"$DAEMON"/task/*/comm 2>/dev/null; }
worker_count() { threads_named walrus-worker | wc -l; }

# Large requests side by side, which wait for syncs and so each have a worker or a buffer of their own.
rush() {
    local pids=() i
    for ((i = 0; i < 16; i++)); do
        { dd if="$WORK/lines" of="$MNT/t$i" bs=1M oflag=append conv=notrunc,fsync status=none && cmp "$WORK/lines" "$MNT/t$i" -i "0:$(($1 * bytes))"; } &
        pids+=($!)
    done
    for i in "${pids[@]}"; do
        wait "$i" || fail "rush $1"
    done
}

seq -f '%099g' 40000 >"$WORK/lines"
bytes=$(stat -c %s "$WORK/lines")
start -o sync=each
# The request that the loop receives into, what a ring keeps of its entries, and the heap: 1 MiB each.
allowed=$(($(status_of RssAnon) + 2048 + 1024 * $(threads_named 'walrus-uring.*' | wc -l)))
for round in 0 1; do
    rush $round
    echo "after the rush: $(status_of RssAnon) KiB, $(worker_count) workers"
    for ((i = 0; i < 300; i++)); do
        [ "$(status_of RssAnon)" -le $allowed ] && [ "$(worker_count)" -eq 3 ] && break
        sleep 0.1
    done
    echo "at rest: $(status_of RssAnon) KiB, $allowed allowed"
    [ "$(status_of RssAnon)" -le $allowed ] || fail "memory is not given back"
    expect "workers at rest, one for each queue" 3 "$(worker_count)"
    [ "$FAILURES" -eq 0 ] || finish
done

# Its last round may be still to come.
thread=$(dirname "$(threads_named walrus-reclaim)")
for ((i = 0; i < 4; i++)); do
    before=$(status_of voluntary_ctxt_switches "$thread")
    sleep 2.5
    [ "$(status_of voluntary_ctxt_switches "$thread")" = "$before" ] && finish
done
fail "the thread that gives memory back goes on waking"
finish
