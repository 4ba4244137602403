#!/bin/bash
# `walrus bench kafka` runs both rows and leaves nothing behind. The rates themselves are not judged.
# shellcheck disable=SC2154
. "$(dirname "$0")/../lib.sh"
mkdir "$tmp/bench" "$tmp/broken"
few=(--runs=1 --entries=2500 --connections=7 --partitions=130 --dir="$tmp/bench" --json)

expect 0 "$WALRUS" bench kafka "${few[@]}"
json '[row.get("side") or row["what"] for row in o] == ["walrus, producing", "librdkafka\x27s mock, producing",
    "walrus, consuming", "producing", "consuming", "server CPU, producing", "server CPU, consuming", "server memory, peak"]'
json 'all(row.get("entries_per_second", row.get("value")) > 0 for row in o)'
json 'abs(o[3]["value"] * o[1]["entries_per_second"] / o[0]["entries_per_second"] - 1) < 1e-3'
json 'abs(o[4]["value"] * o[0]["entries_per_second"] / o[2]["entries_per_second"] - 1) < 1e-3'
json 'o[7]["detail"] == "7 connections, 130 partitions"'

# Only the rates need librdkafka.
: >"$tmp/broken/librdkafka.so.1"
without_library=(env LD_LIBRARY_PATH="$tmp/broken${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}" "$WALRUS" bench kafka "${few[@]}")
expect 69 "${without_library[@]}"
err_has "apt-get install librdkafka1"
expect 0 "${without_library[@]}" memory
json 'len(o) == 1'

expect 69 prlimit --nofile=1024 "$WALRUS" bench kafka --dir="$tmp/bench" memory
err_has "ulimit -Hn"
for wrong in nonsense --runs=0 --entries=0 --connections=0 --partitions=999 --connections=9; do
    expect 64 "$WALRUS" bench kafka "$wrong"
done
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench kafka left $(ls "$tmp/bench")"
finish
