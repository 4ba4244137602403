#!/bin/bash
# walrus cluster up and down: start, restart a node, resume, replace a node, and fail to start.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
dir="it's a,cluster"
trap '{ "$WALRUS" cluster down "$dir"; "$WALRUS" cluster down other; "$WALRUS" cluster down pages; } >/dev/null 2>&1; cleanup' EXIT

up() { "$WALRUS" cluster up "$@" "$dir" -- --election-timeout=500ms; }
pids() { up --json | jq .pid | xargs; }
mounts() { grep -cF "$WORK/" /proc/self/mounts; }
code_of() { "$WALRUS" "$@" >/dev/null 2>said; echo $?; }
# shellcheck disable=SC2317 # called by `eventually`
has_no_leader() { [ "$("$WALRUS" cluster status --json "$1" | jq .leader)" = null ]; }
# shellcheck disable=SC2317 # called by `eventually`
is_at_risk() { [ "$(code_of cluster status --wait --timeout 1ms "$dir")" = 124 ]; }

expect "down without a cluster" 66 "$(code_of cluster down "$WORK")"
expect "an invalid option" 64 "$(code_of cluster up "$dir" -- --election-timeout=soon)"
grep -q soon said || fail "the node's message is not shown: $(cat said)"

# The command substitution returns only if no node keeps the pipe open. The printed examples work as they stand.
shown=$(up) || fail "up"
expect "mounts" 3 "$(mounts)"
expect "examples" hello "$(bash -c "$(grep -E '^  (echo|cat) ' <<<"$shown")")"
ports=$(cat "$dir/ports")
read -r first second third < <(pids)
expect "a second up starts nothing" "$first $second $third" "$(pids)"
grep -q "peers reach it at .* with TLS" "$dir/node1.log" || fail "the node does not say that peers use TLS"
expect "voters after --wait" 3 "$("$WALRUS" cluster status --wait --json "$dir" | jq '[.nodes[] | select(.voter)] | length')"
expect "--timeout without --wait" 64 "$(code_of cluster status --timeout 1s "$dir")"
for command in remove transfer shards drain abandon; do
    expect "$command with the directory last" 64 "$(code_of cluster "$command" 3 "$dir")"
    expect "$command with two directories" 64 "$(code_of cluster "$command" -D "$dir" "$dir" 3)"
    expect "$command in a directory without a node" 69 "$(code_of cluster "$command" "$WORK" 3)"
    grep -qF "'$WORK'" said || fail "$command has looked elsewhere: $(cat said)"
done

kill -9 "$second"
flock "$dir/data2/lock" true
read -r same_first new_second same_third < <(pids)
expect "the other nodes stay" "$first $third" "$same_first $same_third"
echo again >>"$dir/mnt2/orders"
grep -q "INFO .*replaced the mount" "$dir/node2.log" || fail "no note of the dead mount: $(cat "$dir/node2.log")"

kill -9 "$new_second"
"$WALRUS" cluster down "$dir" >/dev/null || fail "down"
expect "mounts after down, a dead one included" 0 "$(mounts)"
for node in 1 2 3; do
    flock -n "$dir/data$node/lock" true || fail "node $node still runs"
done
expect "a second down" 0 "$(code_of cluster down "$dir")"
refused "No such file" tee -a "$dir/mnt1/orders" <<<late

mkdir -p "$dir/mnt2" && echo stray >"$dir/mnt2/orders"
refused "mnt2: the mount would hide" up
rm "$dir/mnt2/orders"
up >/dev/null || fail "resume"
expect "ports" "$ports" "$(cat "$dir/ports")"
expect "entries after resuming" "hello again" "$(xargs <"$dir/mnt3/orders")"

# A former founder without its data must not found a second cluster. It copies the log from the others.
"$WALRUS" umount "$dir/mnt1"
eventually is_at_risk
rm -r "$dir/data1"
up >/dev/null || fail "up with an emptied node"
expect "entries on the emptied node" "hello again" "$(xargs <"$dir/mnt1/orders")"

# A removed node exits, and stays out until its data is deleted. The others stay up.
"$WALRUS" cluster remove "$dir/data2" 1 >/dev/null || fail "remove"
flock "$dir/data1/lock" true
eventually is_at_risk
expect "a removed node" 69 "$(code_of cluster up "$dir")"
grep -q "was removed" said || fail "no reason: $(cat said)"
rm -r "$dir/data1"
up >/dev/null || fail "up after the removal"
expect "entries on the replaced node" "hello again" "$(xargs <"$dir/mnt1/orders")"

# Each node serves its own status page. The port is free, because the first cluster has only 20000 and above.
if "$WALRUSFS" --help 2>&1 | grep -q 'metrics='; then
    "$WALRUS" cluster up --nodes 2 pages -- -o metrics=127.0.0.1:19464,sync=each >/dev/null || fail "up with metrics"
    for node in 1 2; do
        expect "the page of node $node" $node \
            "$(curl -s "http://127.0.0.1:$((19463 + node))/status.json" | jq '.nodes[] | select(.is_self).id')"
    done
    "$WALRUS" cluster down pages >/dev/null
fi

# A new cluster that cannot start leaves nothing running.
mkdir other && cp "$dir/ports" other/
expect "ports in use" 69 "$(code_of cluster up other)"
grep -q "in use" said || fail "the cause is not shown: $(cat said)"
expect "after a failed start" "stopped 0" "$("$WALRUS" cluster down other | cut -d' ' -f1,2)"

# The last node has no majority, and unmounts all the same.
expect "unmounting two nodes" "0 0" "$(code_of umount "$dir/mnt1") $(code_of umount "$dir/mnt2")"
eventually has_no_leader "$dir/data3"
expect "unmounting without a majority" 0 "$(code_of umount "$dir/mnt3")"
expect "what it says" "" "$(cat said)"
finish
