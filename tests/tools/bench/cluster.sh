#!/bin/bash
# `walrus bench cluster` runs every row and leaves nothing behind. The rates themselves are not judged.
# shellcheck disable=SC2154
. "$(dirname "$0")/../lib.sh"
mkdir "$tmp/bench"
few=(--runs=1 --duration=100ms --bytes=2M --dir="$tmp/bench" --json)

expect 0 "$WALRUS" bench cluster "${few[@]}" --no-nats
json '[row.get("side") or row["what"] for row in o] == ["walrus batches", "bare libraft loop", "walrus PUT, pipelined",
    "bare libraft loop", "walrus PUT", "bare libraft loop", "failover", "peak memory, replicating",
    "peak memory, catching up"]'
json 'all(row.get("entries_per_second", row.get("value")) > 0 for row in o)'
if command -v nats-server >/dev/null; then
    expect 0 "$WALRUS" bench cluster "${few[@]}" pipelined
    json 'o[2]["side"].startswith("NATS") and o[2]["ratio"] > 0'
else
    echo "skipped: no nats-server (tools/install-packages peers)" >&2
fi
if [ -w /dev/fuse ]; then
    expect 0 "$WALRUS" bench cluster "${few[@]}" --no-nats --csv="$tmp/jobs.csv" jobs-single
    [ "$(grep -c '"walrus .work",jobs per second' "$tmp/jobs.csv")" = 3 ] || fail "the CSV file lacks a rate"
    json '[row["threads"] for row in o if row["side"] == "walrus .work"] == [1, 8, 64]'
    json 'all(row["entries_per_second"] > 0 for row in o)'
    redis_rows=3
    command -v redis-server >/dev/null || { redis_rows=0; echo "skipped: no redis-server (tools/install-packages peers)" >&2; }
    json "sum(row['side'].startswith('Redis') for row in o) == $redis_rows"
    if command -v nats-server >/dev/null; then
        expect 0 "$WALRUS" bench cluster "${few[@]}" jobs-single
        json '[row["threads"] for row in o if row["side"].startswith("NATS") and row["ratio"] > 0] == [1, 8, 64]'
    fi
    expect 0 "$WALRUS" bench cluster "${few[@]}" --no-nats --retries live
    json '[row["threads"] for row in o if row["side"] == "walrus .work"] == [2, 16, 128]'
    json 'all(row["entries_per_second"] > 0 and row["scenario"].endswith("with retries") for row in o)'
    [ $redis_rows = 0 ] || err_has "redis-server is Redis server v="
    expect 0 "$WALRUS" bench cluster "${few[@]}" --no-nats --ack-on-read --batch=10 --workers=3 jobs-single
    json 'all(row["entries_per_second"] > 0 and row["scenario"].endswith("10 at a time, ack-on-read") for row in o)'
    expect 0 "$WALRUS" bench cluster "${few[@]}" --no-nats --consistency=at-least-once:1000 --workers=3 jobs-single
    json 'all(row["threads"] == 3 and row["scenario"].endswith("at-least-once:1000") for row in o)'
    json 'all(row["side"].endswith("everysec") for row in o[1:])'
    { printf '\nack\nwith\ta tab\r\n%032767d\n' 0; seq 500; printf 'no end'; } >"$tmp/lines"
    expect 0 "$WALRUS" bench cluster "${few[@]}" --no-nats --lines="$tmp/lines" results
    json '[row["threads"] for row in o if row["side"] == "walrus .work"] == [1, 8, 64]'
    json 'all(row["entries_per_second"] > 0 and row["scenario"] == "jobs with results, one server" for row in o)'
    json "sum(row['side'].startswith('Redis MULTI') for row in o) == $redis_rows"
    printf '%032768d\n' 0 >"$tmp/lines"
    expect 65 "$WALRUS" bench cluster "${few[@]}" --no-nats --lines="$tmp/lines" results
    err_has "a line of over 32768 bytes"
else
    echo "skipped: the rows with a mount need /dev/fuse" >&2
fi
expect 64 "$WALRUS" bench cluster --csv="$tmp/both.csv" scale jobs-single
expect 64 "$WALRUS" bench cluster --lines="$0" jobs-single
expect 64 "$WALRUS" bench cluster --retries single
expect 64 "$WALRUS" bench cluster --batch=10 live
expect 64 "$WALRUS" bench cluster --workers=65 live
expect 64 "$WALRUS" bench cluster nonsense
expect 69 "$WALRUS" bench cluster "${few[@]}" --election-timeout=1ms --no-nats failover
err_has "a server exited"
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench cluster left $(ls "$tmp/bench")"
finish
