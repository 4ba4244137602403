#!/bin/bash
# The strict workers of a group share their syncs, and all hear of one that fails. A worker that waits on many
# partitions asks about them together.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
strace -V >/dev/null 2>&1 || skip "no strace"
setup
start -o "retention=all,transport=${WALRUS_TEST_TRANSPORT:-plain}"
export WALRUS_DATA_DIR=$DATA

# shellcheck disable=SC2317 # called by `eventually`
is_attached() { grep -q 'attached\|not permitted' "$WORK/tracer"; }

# trace PID OPTION...: until untrace
trace() {
    : >"$WORK/tracer"
    strace -f -p "$1" -o "$WORK/calls" "${@:2}" 2>"$WORK/tracer" &
    tracer=$!
    eventually is_attached
    ! grep -q 'not permitted' "$WORK/tracer" || skip "strace may not attach"
}
untrace() { kill "$tracer" && wait "$tracer"; }

# With slow syncs, the other workers arrive while one runs. Alone, each job needs one sync.
"$WALRUS" group create limited --max-deliveries 3 --dead-letter failed
seq 128 >>"$MNT/jobs"
for queue in jobs @limited/jobs; do
    trace "$(serving_process)" -e trace=fdatasync,fsync -e inject=fdatasync:delay_exit=40000
    python3 "$FS_TESTS/queue/workers.py" "$MNT/.work/$queue" 32 4 >"$WORK/done" || fail "the workers of $queue"
    untrace
    expect "the jobs of $queue" "$(seq 128)" "$(sort -n "$WORK/done")"
    syncs=$(grep -c 'sync(' "$WORK/calls")
    echo "$queue: $syncs syncs"
    ((syncs > 0 && syncs < 100)) || fail "128 jobs of $queue took $syncs syncs"
done
# A limit costs no second sync, and an at-least-once worker hardly syncs. Other file systems cannot reserve deliveries.
if [[ $(stat -f -c %T "$DATA") =~ ^(ext2/ext3|xfs|btrfs|f2fs|tmpfs)$ ]]; then
    for row in strict:strict:160 lax:at-least-once:1000:30; do
        consistency=${row#*:}
        "$WALRUS" group create "${row%%:*}" --consistency "${consistency%:*}" --max-deliveries 3 --backoff 1s \
            --job-timeout 1h --dead-letter failed
        trace "$(serving_process)" -e trace=fdatasync,fsync
        python3 "$FS_TESTS/queue/workers.py" "$MNT/.work/@${row%%:*}/jobs" 1 128 >"$WORK/done" || fail "the worker $row"
        untrace
        syncs=$(grep -c 'sync(' "$WORK/calls")
        ((syncs < ${row##*:})) || fail "128 jobs of a lone worker took $syncs syncs: $row"
    done
fi
crash
start -o "retention=all,transport=${WALRUS_TEST_TRANSPORT:-plain}"
expect "jobs after a kill" "" "$(cat "$MNT/.drain/jobs" "$MNT/.drain/@limited/jobs")"

# A look at each of the 40 partitions would take at least 40 requests between two pauses.
# shellcheck disable=SC2317 # called by `eventually`
rests() { grep -o '^[0-9]* *\(poll\|sendmsg\)' "$WORK/calls" | awk '{ printf "%.1s", $2 }' | grep -qE 'ps{1,5}p+s{1,5}p'; }
"$WALRUS" topic create --partitions 40 wide
echo held >>"$MNT/wide/3"
exec 5<>"$MNT/.work/wide/3"
read -r _ <&5
ASAN_OPTIONS=detect_leaks=0 "$WALRUS" consume --follow --exec "cat >>'$WORK/ran'" wide 5>&- 2>>"$WORK/stderr" &
worker=$!
trace "$worker" -e trace=poll,sendmsg 5>&-
eventually rests || fail "the idle worker asks too often"
untrace
echo nack >&5
eventually grep -qs held "$WORK/ran" || fail "the idle worker missed a job that was given back"
exec 5>&-
for partition in 1 20; do
    echo "new$partition" >>"$MNT/wide/$partition"
    eventually grep -q "new$partition" "$WORK/ran" || fail "the idle worker missed a job in partition $partition"
done
eventually grep -qx "group.default.lag 0" "$MNT/.stat/wide/20" # so that the deletion finds the worker idle
rm -r "${MNT:?}/wide"
wait "$worker"
expect "the idle worker after a deletion" 66 $?

seq 8 >>"$MNT/doomed"
sync "$MNT/doomed"
for fd in 11 12 13 14 15 16 17 18; do eval "exec $fd<>'$MNT/.work/doomed'" && read -r _ <&"$fd"; done
trace "$(serving_process)" -e trace=fdatasync -e inject=fdatasync:error=EIO:delay_exit=40000
writers=()
for fd in 11 12 13 14 15 16 17 18; do
    echo ack 1>&"$fd" 2>/dev/null &
    writers+=($!)
done
for writer in "${writers[@]}"; do
    ! wait "$writer" || fail "an ack succeeded without a sync"
done
untrace
expect "unfinished jobs" "group.default.lag 8" "$(grep 'default.lag ' "$MNT/.stat/doomed")"
for fd in 11 12 13 14 15 16 17 18; do eval "exec $fd>&-"; done
crash
finish
