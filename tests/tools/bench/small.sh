#!/bin/bash
# The benchmarks of the engine, at a small size. What they measure is not judged.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

# ---- bench, small: it runs, verifies what it wrote, and leaves nothing behind
mkdir "$tmp/bench"
small=(--threads 2 --runs 1 --entries 2000 --dir "$tmp/bench")
expect 0 "$WALRUS" bench writes "${small[@]}" --fsync none,each --duration 1s --csv "$tmp/csv" --json
json 'len(o) == 4 and all(s["entries_per_second"] > 0 for s in o)'
grep -q '^timestamp,elapsed_seconds,writes_per_second,' "$tmp/csv" || fail "no CSV header"
grep -q '^#summary,writes,walrus append,' "$tmp/csv" || fail "no CSV summary"
expect 0 "$WALRUS" bench batch "${small[@]}" --batch 100
expect 0 "$WALRUS" bench reads "${small[@]}" --duration 1s --json
json 'len(o) == 14'
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench left $(ls "$tmp/bench")"
expect 64 env WALRUS_THREADS=many "$WALRUS" bench writes

# ---- bench open, bench topics: each opening is told of, and nothing is left
expect 0 "$WALRUS" bench open --bytes 8M --since 4M --topics 2 --rounds 2 --dir "$tmp" --json
[ "$(jq -r .what "$tmp/out" | xargs)" = \
    "written open after a kill open after a close open after a kill open after a close" ] || fail "bench open: $(cat "$tmp/out")"
[ "$(jq -s '[.[] | select(.what == "open after a close")] | map(.detail | contains(" walked 0.0 MiB")) | all' "$tmp/out")" = true ] ||
    fail "an open after a close walked something: $(cat "$tmp/out")"
[ "$(jq -s '.[1].detail | contains(" walked 0.0 ")' "$tmp/out")" = false ] || fail "nothing was walked after a kill"
expect 0 "$WALRUS" bench topics --topics 300 --rounds 1 --dir "$tmp" --json
[ "$(jq -s '[.[] | .value > 0] | all and length == 6' "$tmp/out")" = true ] || fail "bench topics: $(cat "$tmp/out")"
[ -z "$(find "$tmp" -maxdepth 1 -name 'walrus-bench-*')" ] || fail "bench open or topics left something"
expect 64 "$WALRUS" bench topics --topics 0

# ---- bench scale: a row for each size of each axis, in all three forms
expect 0 "$WALRUS" bench scale --bytes 10M --topics 10 --groups 1 --dir "$tmp/bench" --csv "$tmp/csv" --json
[ "$(jq -s '[.[] | select(.axis == "bytes" and .operation == "append") | .size] | join(" ")' -r "$tmp/out")" = "1048576 10485760" ] ||
    fail "bench scale: $(head -n 3 "$tmp/out")"
[ "$(jq -s '[.[] | select(.ns <= 0)] | length' "$tmp/out")" = 0 ] || fail "bench scale: something cost nothing"
[ "$(grep -c '^topics,10,' "$tmp/csv")" -ge 4 ] || fail "bench scale --csv: $(head -n 3 "$tmp/csv")"
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench scale left $(ls "$tmp/bench")"

finish
