# shellcheck shell=bash
# Sourced by shell tests of a cluster, in place of tests/fs/lib.sh. Node N keeps its log in $WORK/dN and mounts it on
# $WORK/mN. All ports are on loopback.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../fs/lib.sh"
: "${WALRUS:=walrus}"
NODES=()       # process ids, by node
NODE_FLAGS=()  # for every `walrus serve`
PORTS=()       # Raft and client port of node N at 2N-2 and 2N-1

# eventually WHAT COMMAND...: repeats the command until it succeeds.
eventually() {
    local what=$1 until=$((SECONDS + PATIENCE))
    shift
    while [ "$SECONDS" -lt "$until" ]; do
        "$@" && return 0
        sleep 0.05
    done
    fail "$what: never happened"
    return 1
}

# on NODE WORD...: runs `walrus` against one node.
on() {
    "$WALRUS" -D "$WORK/d$1" "${@:2}"
}

cluster_cleanup() {
    local node
    cd / || return
    for node in "${!NODES[@]}"; do
        kill -9 "${NODES[node]}" 2>/dev/null
        fusermount3 -u -z -q "$WORK/m$node" 2>/dev/null
    done
    cleanup
}

node_is_up() {
    kill -0 "${NODES[$1]}" 2>/dev/null || {
        cat "$WORK/stderr" >&2
        echo "FAILED: node $1 has exited" >&2
        exit 1
    }
    grep -q " $WORK/m$1 " /proc/self/mountinfo && [ -e "$WORK/m$1/.walrus/version" ]
}

node_start_here() {
    local node=$1 join=()
    [ "$node" = 1 ] || join=(--join "127.0.0.1:${PORTS[0]}")
    "$WALRUS" serve --node-id "$node" -D "$WORK/d$node" --mount "$WORK/m$node" --raft-port "${PORTS[2 * node - 2]}" \
        --port "${PORTS[2 * node - 1]}" "${join[@]}" "${NODE_FLAGS[@]}" "${@:2}" 2>>"$WORK/stderr" &
    NODES[node]=$!
    eventually "node $node mounts" node_is_up "$node" || exit 1
}

# node_start NODE [FLAG...]: through io_uring if WALRUS_TEST_TRANSPORT=uring.
node_start() {
    mkdir -p "$WORK/m$1"
    if [ "${WALRUS_TEST_TRANSPORT-}" = uring ]; then
        with_uring node_start_here "$@" -o transport=uring
    else
        node_start_here "$@" -o transport=plain
    fi
}

node_stop() {
    kill "${NODES[$1]}"
    wait "${NODES[$1]}"
    expect "exit code of node $1" 0 $?
    unset "NODES[$1]"
}

has_voters() {
    [ "$(on 1 cluster status --json | grep -o '"voter":true' | wc -l)" = "$1" ]
}

# cluster_start COUNT: after `setup`. Returns when all nodes vote.
cluster_start() {
    local node block lock
    trap cluster_cleanup EXIT
    # Below the range from which the kernel takes the ports of outgoing connections. Without a network namespace, the
    # lock keeps other tests out of the block while a node is down.
    for ((block = 20000; block < 30000; block += 100)); do
        exec {lock}>"/tmp/walrus-test-ports.$UID.$block"
        flock -n "$lock" && break
        exec {lock}>&-
    done
    mapfile -t PORTS < <(python3 - "$((2 * $1))" "$block" <<'PY'
import contextlib, socket, sys
free = []
for port in range(int(sys.argv[2]), int(sys.argv[2]) + 100):
    with contextlib.suppress(OSError), socket.create_server(('127.0.0.1', port)):
        free.append(port)
print(*free[:int(sys.argv[1])], sep='\n')
PY
    )
    for ((node = 1; node <= $1; node++)); do
        node_start "$node"
    done
    eventually "all nodes vote" has_voters "$1" || exit 1
}

cluster_finish() {
    local node
    cd / || exit 99
    for node in "${!NODES[@]}"; do
        node_stop "$node"
    done
    [ "$FAILURES" -eq 0 ] || cat "$WORK/stderr" >&2
    finish
}
