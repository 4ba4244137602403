#!/bin/bash
# The workers of a group share Raft entries, on the leader and on a follower.
# shellcheck source=tests/cluster/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
cluster_start 3

committed() { on 1 cluster status --json | grep -o '"commit_index":[0-9]*' | cut -d: -f2 | sort -n | tail -n 1; }

# Takes that go one at a time need an entry each, whatever the acknowledgements share.
shares_entries() {
    local node=$1 before entries
    seq 1280 >>"$WORK/m$node/jobs$node"
    before=$(committed)
    python3 "$FS_TESTS/queue/workers.py" "$WORK/m$node/.work/jobs$node" 64 20 >"$WORK/done" || fail "the workers of node $node"
    entries=$(($(committed) - before))
    expect "the jobs of node $node" "$(seq 1280)" "$(sort -n "$WORK/done")"
    expect "jobs that are left" "" "$(cat "$WORK/m3/.drain/jobs$node")"
    echo "node $node: $entries entries"
    ((entries > 0 && entries < 1280))
}

# On a busy machine, the workers' requests can arrive too far apart to share. Without sharing, every try fails.
for node in 1 2; do
    shares_entries $node || shares_entries $node || shares_entries $node ||
        fail "1280 jobs on node $node took as many Raft entries or more, three times"
done

# A peek on a replica gives up before it has passed so many.
seq 17000 | on 1 produce --delay 1d later
echo now >>"$WORK/m1/later"
expect "O_NONBLOCK behind jobs that are due later" now "$(dd "if=$WORK/m2/later" iflag=nonblock bs=1M status=none)"
on 2 cluster verify >"$WORK/verified" || fail "the nodes differ: $(cat "$WORK/verified")"
cluster_finish
