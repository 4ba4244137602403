#!/bin/bash
# Delays, backoffs, extend and unfinished=drop hold on every node, also after the leader is killed and comes back.
# shellcheck source=tests/cluster/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
NODE_FLAGS=(--write-timeout 60s)
cluster_start 3

# shellcheck disable=SC2317 # called by `eventually`
has() { grep -qx "group.$2" "$WORK/m$1/.stat/jobs"; }
answer() { read -r job <&5 && echo "$1" >&5; }

on 1 group create slow --backoff 1h
seq 5 >>"$WORK/m1/jobs"
echo unfinished=drop >"$WORK/m1/.config/jobs"
exec 5<>"$WORK/m2/.work/@slow/jobs" 6<>"$WORK/m2/.work/jobs"
answer nack
answer 'extend 1ms'
eventually "the timeout starts a backoff" has 3 "slow.delayed 2"
exec 5<>"$WORK/m2/.work/@slow/jobs"
answer 'nack 1h'
answer 'extend 1h'
read -r _ <&6 && echo 'nack 2s' >&6

kill -9 "${NODES[1]}"
wait "${NODES[1]}" 2>/dev/null
fusermount3 -u -z "$WORK/m1"
echo ack >&5 || fail "the extended job was lost"
expect "the job that is not delayed" 5 "$(cat "$WORK/m3/.drain/@slow/jobs")"
for _ in 1 2 3 4 5; do read -r job <&6 && echo ack >&6 && echo "$job"; done >"$WORK/order"
expect "the new leader ends a delay" "1 2 3 4 5" "$(sort "$WORK/order" | xargs)"
exec 5>&- 6>&-

node_start 1 5>&- 6>&-
printf 'whole\ncut' >>"$WORK/m1/jobs"
expect "the former leader" whole "$(cat "$WORK/m1/.drain/@slow/jobs")"
for node in 1 2 3; do
    eventually "node $node has the delays" has "$node" "slow.delayed 3"
done

# The batch of a killed stage has not failed, so it gets no backoff.
seq 4 >>"$WORK/m2/numbers"
stage=("$WALRUS" -D "$WORK/d2" consume -g slow --batch 2 --output copy numbers)
"${stage[@]}" --exec "touch '$WORK/began'; exec sleep 600" &
eventually "the stage begins" test -e "$WORK/began"
kill -9 $!
wait $! 2>/dev/null
"${stage[@]}" -- cat
expect "the order after a kill" "1 2 3 4" "$(on 2 cat copy | xargs)"
on 2 cluster verify >"$WORK/verified" || fail "the nodes differ: $(cat "$WORK/verified")"
cluster_finish
