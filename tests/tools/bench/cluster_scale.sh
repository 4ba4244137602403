#!/bin/bash
# The rows scale and jobs of `walrus bench cluster`, small. Stored bytes do not depend on the machine, so they are judged.
# shellcheck disable=SC2154 source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || skip "no access to /dev/fuse"
mkdir "$tmp/bench"
picture=()
command -v gnuplot >/dev/null && picture=(--plot="$tmp/scale.svg") || echo "skipped: no gnuplot, so no picture is drawn" >&2

expect 64 "$WALRUS" bench cluster --nodes=2 scale
expect 64 "$WALRUS" bench cluster --csv="$tmp/scale.csv" single
expect 0 "$WALRUS" bench cluster scale --nodes=4 --shards=4 --bytes=8M --runs=1 --duration=50ms --dir="$tmp/bench" --json \
    --csv="$tmp/scale.csv" "${picture[@]}"
stored='{row["what"]: row["value"] for row in o}["%s, 4 nodes, stored"]'
json "0.9 < ${stored/\%s/36 topics} < 1.2 and 0.9 < ${stored/\%s/36 partitions} < 1.2"
json "1.25 < ${stored/\%s/one hot topic} < 1.45"
json '[row["what"] for row in o[-4:]] == ["one shard, rate", "one shard, CPU", "peak memory, busy shards", "CPU, idle shards"]'
json 'all(row["value"] > 0 for row in o)'
[ "$(grep -c ": CPU" "$tmp/scale.csv")" = 6 ] || fail "the CSV file lacks rows: $(cat "$tmp/scale.csv")"
[ ${#picture[@]} = 0 ] || grep -q "36 partitions: stored" "$tmp/scale.svg" || fail "the picture lacks its bars"
expect 0 "$WALRUS" bench cluster --runs=1 --duration=100ms --dir="$tmp/bench" --json --no-nats jobs
json '[row["scenario"] for row in o if row["side"] == "walrus appends"] == ["jobs, on the leader", "jobs, on a follower"]'
json 'len(o) == 4 and all(row["entries_per_second"] > 0 for row in o)'
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench cluster left $(ls "$tmp/bench")"
finish
