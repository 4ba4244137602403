#!/bin/bash
# The pictures that the benchmarks draw with gnuplot.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"
command -v gnuplot >/dev/null || skip "no gnuplot"
mkdir "$tmp/bench"

# ---- throughput over time, latency, and scaling
expect 0 "$WALRUS" bench writes -t 1-2 --runs 1 --entries 0 --duration 200ms --fsync none --dir "$tmp/bench" --plot "$tmp/writes.svg"
for words in 'throughput over time' 'p99.9' 'scaling' 'walrus append, sync none, 2 threads' 'pwrite per entry, sync none, 2 threads'; do
    grep -q "$words" "$tmp/writes.svg" || fail "the picture has no '$words'"
done
small=(--threads 2 --runs 1 --entries 2000 --dir "$tmp/bench")
expect 0 "$WALRUS" bench batch "${small[@]}" --plot "$tmp/batch.png"
[ "$(head -c 4 "$tmp/batch.png" | tail -c 3)" = PNG ] || fail "bench batch --plot drew no PNG"
expect 69 "$WALRUS" bench batch "${small[@]}" --plot "$tmp/no/such/place.svg"
err_has "did not draw"
expect 0 "$WALRUS" bench scale --bytes 0 --topics 10 --groups 0 --dir "$tmp/bench" --plot "$tmp/plot.svg"
grep -q '<svg' "$tmp/plot.svg" || fail "bench scale --plot drew no SVG"

# ---- the rate, drawn on the terminal while the benchmark runs
live="'$WALRUS' bench writes -t 1 --fsync=none --entries=0 --peer=none --runs=1 --duration=1s --live --dir '$tmp/bench' >/dev/null"
expect 0 env -u DISPLAY -u WAYLAND_DISPLAY TERM=xterm script -qefc "stty cols 110 rows 24; $live" /dev/null </dev/null
grep -qE 'writes: walrus append, [0-9.]+[kM]?/s' "$tmp/out" || fail "the live plot: $(cat -v "$tmp/out")"
finish
