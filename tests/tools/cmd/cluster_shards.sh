#!/bin/bash
# What an operator sees of a cluster with shards: up, status, verify, the metrics, /healthz and remove.
# shellcheck disable=SC2317 # `eventually` calls the functions
# shellcheck source=tests/cluster/lib.sh
. "$(dirname "$0")/../../cluster/lib.sh"
docs=$(realpath "$(dirname "$0")/../../../docs")
setup
cd "$WORK" || exit 99
trap '[ "$FAILURES" = 0 ] || tail -n 40 c/*.log >&2; "$WALRUS" cluster down c >/dev/null 2>&1; cleanup' EXIT

up() { "$WALRUS" cluster up --json c "$@" >nodes.json || { fail "up $*"; exit 1; }; }
grow() { up "$@" -- --election-timeout=500ms; }
code_of() { "$WALRUS" "$@" >shown 2>said; echo $?; }
ask() { "$WALRUS" -D "c/data$asked" cluster "$@"; }
field() { ask status --json | jq -r "$1"; }
shows() { ask status >shown && grep -qE -- "$1" shown; }
reports() { grep -qxF "$2" "c/mnt$1/.walrus/metrics"; }
kill_node() {
    local pid
    pid=$(jq "select(.node == $1).pid" nodes.json)
    kill -9 "$pid"
    eventually "node $1 exits" bash -c "! grep -qs '^State:.[^Z]' /proc/$pid/task/*/status"
}
health_is() {
    python3 - "$port" "$1" <<'PY'
import http.client, sys
connection = http.client.HTTPConnection('127.0.0.1', int(sys.argv[1]))
connection.request('GET', '/healthz')
sys.exit(sys.argv[2] not in connection.getresponse().read().decode())
PY
}
asked=1

expect "too many nodes" 64 "$(code_of cluster up --nodes 16 c)"
expect "no shards" 64 "$(code_of cluster up --shards 0 c)"
grow --nodes 2
ports=$(cat c/ports)
grow --nodes 4 --shards 3
expect "the ports of the first nodes" "$ports" "$(head -n 5 c/ports)"
expect "fewer nodes than before" 64 "$(code_of cluster up --nodes 3 c)"
"$WALRUS" -D c/data1 compress --off >/dev/null || fail "compress --off" # a step below damages a plain block
for topic in a b c; do
    echo "entry of $topic" >>"c/mnt1/$topic"
done

eventually "all shards are sound" shows "3 shards with 3 copies: 3 ok$"
expect "lines of more than 80 columns" 0 "$(grep -cE '^[0-9N].{80}' shown)"
expect "upgrade takes a directory" 0 "$("$WALRUS" cluster upgrade c >/dev/null; echo $?)"
expect "balance takes a directory" 0 "$("$WALRUS" cluster balance --wait c >/dev/null; echo $?)"
expect "rows of shards" 3 "$(grep -cE '^[1-3] +ok +3/3 +[1-4] +1 +[0-9.]+[KM]? +[1-4], [1-4], [1-4]$' shown)"
expect "copies and leaders by node" "9 3" "$(awk '$4 == "serving" { n += $5; led += $6 } END { print n, led }' shown)"

# The topic's shard is on three of the nodes.
shard=$(field '.topics[] | select(.topic == "c").shard')
read -r asked second third < <(field ".shards[$shard - 1].nodes[].id" | xargs)
outsider=$((10 - asked - second - third))
expect "verify" 0 "$(code_of cluster verify c)"
expect "verified copies" 13 "$(grep -o "node . sound" shown | wc -l)"
python3 - "c/data$second" <<'PY'
import pathlib, sys
path, = (path for path in pathlib.Path(sys.argv[1]).rglob('segment-*') if b'entry of c' in path.read_bytes())
with open(path, 'r+b') as file:
    file.seek(path.read_bytes().index(b'entry of c'))
    file.write(b'?')
PY
expect "verify with damage" 0 "$(code_of -D c cluster verify)"
expect "the repair" "shard $shard: node $asked sound, node $second repaired, node $third sound" "$(grep repaired shown)"
reports "$second" "walrus_shard_repairs_total{shard=\"$shard\"} 1" || fail "the repair is not counted"
"$WALRUS" -D c/data1 compress --on >/dev/null || fail "compress --on"

# A letter cannot be forwarded to a directory, so it stays on its shard.
"$WALRUS" -D c/data1 group create failing --max-deliveries 1 --dead-letter letters || fail "group create"
"$WALRUS" -D c/data1 topic create --with a letters/inner || fail "topic create"
for _ in 1 2; do
    "$WALRUS" -D c/data1 consume -g failing --exec false c 2>/dev/null
done
eventually "a letter in transit" reports "$asked" "walrus_shard_transit_letters{shard=\"$shard\"} 1"

kill_node "$second"
eventually "a degraded shard" shows "^$shard +degraded +2/3 .*$second \(unreachable\)"
grep -qF "walrus cluster remove $second" shown || fail "no advice on a dead node: $(cat shown)"
for node in "$asked" "$outsider"; do
    eventually "node $node misses a copy" reports "$node" "walrus_shard_missing_copies{shard=\"$shard\"} 1"
done
expect "verify without a node" 69 "$(code_of -D "c/data$asked" cluster verify)"

kill_node "$third"
eventually "advice on the shard" shows "Shard $shard has no leader"
eventually "advice on the directory" shows "The directory has no leader"
grep -qF "walrus cluster recover" shown || fail "no advice on a recovery: $(cat shown)"
! grep -F "cluster remove" shown || fail "a removal is advised without a majority"
eventually "the metric of the leader" reports "$asked" "walrus_shard_has_leader{shard=\"$shard\"} 0"
# walrus_shard_partition_cursors needs a large partition, so the router's test of shards checks it.
while read -r name; do
    grep -q "^$name{" "c/mnt$asked/.walrus/metrics" || fail "$name is not served"
done < <(grep -hoE 'walrus_shard_\w+' "$docs/prometheus/walrus.rules.yml" "$docs/man/walrus-stat.1.md" | grep -v _partition_)
grow

# A replica whose folder is locked cannot start, though the rest of its node does.
kill_node "$second"
port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
exec {locked}<"c/data$second/.shard-$shard"
flock "$locked"
up -- --election-timeout=500ms -o "metrics=127.0.0.1:$((port - second + 1))" # each node adds its index
eventually "/healthz names the shard" health_is "copy of shard $shard is not running"
eventually "its peer misses the copy" reports "$asked" "walrus_shard_copies{shard=\"$shard\"} 2"
exec {locked}<&-
eventually "/healthz recovers" health_is ok
eventually "no copy is missing" reports "$asked" "walrus_shard_missing_copies{shard=\"$shard\"} 0"

expect "the asked node removes itself" 0 "$(code_of -D "c/data$asked" cluster remove "$asked")"
expect "its complaints" "" "$(cat said)"
asked=$outsider
eventually "three nodes are left" shows "3 shards with 3 copies: 3 ok$"
expect "members" 3 "$(field '.nodes | length')"
expect "entries" "entry of a entry of b entry of c" "$(cat "c/mnt$asked"/[abc] | xargs)"
"$WALRUS" cluster down c | grep -q "of 4 nodes" || fail "down"
finish
