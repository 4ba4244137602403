#!/bin/bash
# `walrus bench space` runs every row and leaves nothing behind. The rates themselves are not judged.
# shellcheck disable=SC2154
. "$(dirname "$0")/../lib.sh"
mkdir "$tmp/bench" "$tmp/broken"
few=(--runs=1 --duration=10ms --topics=5 --dir="$tmp/bench" --json)
# The last line has no newline, and one line is empty.
{ seq 1000 | sed 's|.*|10.0.0.1 - - "GET /shop/item/& HTTP/1.1" 200 &&& "curl/8.5.0"|' && printf '\nlast'; } >"$tmp/lines"

expect 0 "$WALRUS" bench space "${few[@]}" --repeat=2 "$tmp/lines"
err_has "smaller than a frame"
json '[row["what"] for row in o] == (["size, bulk", "size, Kafka port", "size, line by line", "size, many topics"] +
    [work + figure for work in ("appends", "durable appends", "jobs") for figure in (", rate", ", p99", ", packed")] +
    ["cat against zcat", "cat against unpacked", "a second cat", "a third cat", "sed", "walrus cat of a range"] +
    ["random read of 4 KiB", "memory, few topics", "memory, many topics"] +
    [load + figure for load in ("steady", "overload") for figure in (", appended", ", not yet packed")] +
    ["quiet, " + load for load in ("many topics", "30 lines a write", "a line a minute", "no daemon")] +
    ["grep against zstdcat", "grep against unpacked"] +
    ["walrus grep" + row for row in (", a phrase", ", an expression", " against rg", " against rg -z")] +
    ["64 readers, decoded", "64 readers, memory"])'
gzip_bytes=$({ cat "$tmp/lines" && echo && cat "$tmp/lines" && echo; } | gzip -6 | wc -c)
json "all(row['detail'].split()[3] == '$gzip_bytes;' for row in o[:3])"
json "all(abs(row['value'] * $gzip_bytes / int(row['detail'].split()[0]) - 1) < 1e-3 for row in o[:3])"
json "int(o[0]['detail'].split()[0]) < 2 * $(wc -c <"$tmp/lines")"
json 'o[19]["value"] in (1, 2)'

# Only one row needs librdkafka.
: >"$tmp/broken/librdkafka.so.1"
without_library=(env LD_LIBRARY_PATH="$tmp/broken${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}" "$WALRUS" bench space "$tmp/lines")
expect 69 "${without_library[@]}" "${few[@]}"
err_has "apt-get install librdkafka1"
expect 0 "${without_library[@]}" --dir="$tmp/bench" bulk
grep -q '^size, bulk .* x gzip -6 ' "$tmp/out" || fail "bench space printed $(cat "$tmp/out")"

: >"$tmp/empty"
expect 65 "$WALRUS" bench space "${few[@]}" "$tmp/empty"
expect 66 "$WALRUS" bench space "${few[@]}" "$tmp/missing"
expect 66 "$WALRUS" bench space "${few[@]}" "$tmp/broken"
expect 64 "$WALRUS" bench space
for wrong in nonsense --runs=0 --repeat=0 --topics=0 --rate=0 --duration=0; do
    expect 64 "$WALRUS" bench space "$tmp/lines" "$wrong"
done
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench space left $(ls "$tmp/bench")"
finish
