#!/bin/bash
# The benchmarks that measure the machine, and all pictures and CSV files. What they measure is no test.
. "$(dirname "$0")/../lib.sh"
mkdir "$tmp/bench"
export TMPDIR=$tmp/bench
left_over() {
    [ -z "$(ls -A "$tmp/bench")" ] || fail "$1 left $(ls "$tmp/bench")"
}
plots=
command -v gnuplot >/dev/null && plots=yes || echo "skipped: no gnuplot, so no pictures are drawn" >&2
# drawn FILE TEXT...: an SVG that shows each of these
drawn() {
    local file=$1 text
    shift
    grep -q '<svg' "$file" || fail "$file is no SVG"
    for text in "$@"; do grep -qF -- "$text" "$file" || fail "$file does not show '$text'"; done
}

# ---- limits: a figure for each, but for what the machine does not have
expect 0 "$WALRUS" bench limits --runs 1 --duration 1ms --json --csv "$tmp/csv" ${plots:+--plot "$tmp/limits.svg"}
json 'all(row["per_second"] > 0 and row["per_second_low"] <= row["per_second"] for row in o)'
json 'len(o) >= 20'
missing=$(grep -c 'not supported on this machine' "$tmp/err")
[ $(($(wc -l <"$tmp/out") + missing)) = 32 ] || fail "$(wc -l <"$tmp/out") limits, and $missing missing"
[ "$(wc -l <"$tmp/csv")" = $(($(wc -l <"$tmp/out") + 1)) ] || fail "--csv: $(wc -l <"$tmp/csv") lines"
[ -z "$plots" ] || drawn "$tmp/limits.svg" "durable write" "memcpy and pwrite" "per second"
expect 64 "$WALRUS" bench limits --runs 0
err_has "invalid value '0' for --runs"
expect 64 "$WALRUS" bench mount cat_in
err_has "unknown row 'cat_in'"
expect 74 "$WALRUS" bench limits --dir "$tmp/no/such/place"
left_over "bench limits"

# ---- a picture that cannot be: told before anything is measured
mkdir "$tmp/empty"
expect 69 env PATH="$tmp/empty" "$WALRUS" bench writes --plot "$tmp/none.svg"
err_has "no gnuplot"
[ ! -s "$tmp/out" ] || fail "measured all the same"
left_over "bench writes --plot"

# ---- a path is only a path, whatever it would mean to gnuplot or to a shell
if [ -n "$plots" ]; then
    mkdir "$tmp/odd"
    cd "$tmp/odd" || exit
    for name in '|touch RAN' "'; system 'touch RAN" '<touch RAN;' '"$(touch RAN)`touch RAN`'; do
        expect 0 "$WALRUS" bench topics --topics 1 --rounds 1 --plot "$name.svg"
        drawn "./$name.svg" "open after a kill"
        expect 0 "$WALRUS" bench reference scaling --threads 1 --duration 1ms --plots svg --output "$name"
        drawn "./$name/scaling_results.svg" "threads"
    done
    [ -z "$(find . -name 'RAN*')" ] || fail "a path was run as a command"
    cd "$OLDPWD" || exit
fi

# ---- writes: peers that show what the machine allows
few=(-t 3 --topics=2 --entries=600 --runs=1 --json)
expect 0 "$WALRUS" bench writes "${few[@]}" --fsync=each --peer=shared
json '[row["side"] for row in o] == ["walrus append", "each its place, one fdatasync for all"]'
json 'all(row["entries_per_second"] > 0 for row in o) and o[1]["ratio"] > 0'
expect 0 "$WALRUS" bench writes "${few[@]}" --fsync=none --backend=mmap
json '[row["side"] for row in o][:3] == ["walrus append, mmap", "memcpy, mapped and faulted", "memcpy, mapped, new pages"]'
json 'all(row["entries_per_second"] > 0 for row in o) and o[-1]["side"] == "populated mapping, with CRC32C"'
left_over "bench writes"

# ---- open, topics: a bar for each figure
expect 0 "$WALRUS" bench open --bytes 1M --since 1M --rounds 2 --csv "$tmp/csv" ${plots:+--plot "$tmp/open.svg"}
[ "$(cut -d, -f2,3 "$tmp/csv" | tail -n +2 | tr -d '"' | cut -d, -f1 | sort | uniq -c | awk '{print $1}' | tr -d '\n')" = 221 ] ||
    fail "bench open --csv: $(cat "$tmp/csv")"
[ -z "$plots" ] || drawn "$tmp/open.svg" "open after a kill, 2" "GiB/s"
expect 0 "$WALRUS" bench topics --topics 10 --rounds 1 --csv "$tmp/csv" ${plots:+--plot "$tmp/topics.svg"}
[ "$(wc -l <"$tmp/csv")" = 7 ] || fail "bench topics --csv: $(cat "$tmp/csv")"
[ -z "$plots" ] || drawn "$tmp/topics.svg" "created, with one entry, 1"
left_over "bench open, bench topics"

# ---- reference: its files and their columns, its variables, and a summary with latencies
first_line() { # FILE TEXT
    [ "$(head -n 1 "$tmp/out-of-bench/$1.csv")" = "$2" ] || fail "$1.csv begins with $(head -n 1 "$tmp/out-of-bench/$1.csv")"
}
few=(--output "$tmp/out-of-bench" --dir "$tmp/bench" --batch 20 ${plots:+--plots svg})
expect 0 env WALRUS_DURATION=550ms WALRUS_FSYNC=no-fsync WALRUS_BACKEND=memory "$WALRUS" bench reference "${few[@]}" writes reads batch --json
json '[(row["scenario"], row["phase"], row["threads"], row["sync"]) for row in o] == [("writes", "write", 10, "none"),
    ("reads", "write", 5, "none"), ("reads", "read", 5, "none"), ("batch", "write", 16, "none")]'
json 'all(0 < row["p50_ns"] <= row["p99_ns"] <= row["p999_ns"] <= row["max_ns"] and row["entries_per_second"] > 0 for row in o)'
first_line benchmark_throughput \
    timestamp,elapsed_seconds,writes_per_second,bytes_per_second,total_writes,total_bytes,dirty_pages_kb,dirty_ratio_percent
first_line read_benchmark_throughput \
    timestamp,elapsed_seconds,phase,write_mb_per_sec,read_mb_per_sec,total_write_mb,total_read_mb,dirty_pages_kb,dirty_ratio_percent
first_line batch_benchmark_throughput "timestamp,elapsed_seconds,batches_per_second,entries_per_second,bytes_per_second,\
total_batches,total_entries,total_bytes,dirty_pages_kb,dirty_ratio_percent"
for file in benchmark_throughput batch_benchmark_throughput; do
    cut -d, -f2 "$tmp/out-of-bench/$file.csv" | sed -n 2,3p | tr '\n' ' ' | grep -qx '0.00 0.50 ' || fail "rows of $file.csv"
    [ "$(awk -F, 'END { print NF }' "$tmp/out-of-bench/$file.csv")" = "$(head -n 1 "$tmp/out-of-bench/$file.csv" | tr , '\n' | wc -l)" ] ||
        fail "columns of $file.csv"
done
"$python" - "$tmp/out-of-bench" <<'PY' || fail "the figures of the rows"
import csv, sys
def rows(name): return list(csv.DictReader(open(f"{sys.argv[1]}/{name}.csv")))
last = rows("batch_benchmark_throughput")[-1]
assert int(last["total_entries"]) == 20 * int(last["total_batches"]) > 0, last
assert 500 <= int(last["total_bytes"]) / int(last["total_entries"]) <= 1024, last
last = rows("benchmark_throughput")[1]
assert abs(int(last["total_writes"]) - float(last["writes_per_second"]) / 2) < 2, last
reads = rows("read_benchmark_throughput")
assert reads[0]["phase"] == "write" and [row["phase"] for row in reads].count("read") >= 1, reads
assert [row["scenario"] for row in rows("latency")] == ["writes", "reads", "reads", "batch"]
PY
expect 0 env WALRUS_DURATION=20ms WALRUS_THREADS=2 WALRUS_FSYNC=100 "$WALRUS" bench reference "${few[@]}" scaling batch-scaling
[ "$(cut -d, -f1 "$tmp/out-of-bench/scaling_results.csv" | tr '\n' ' ')" = "threads 1 2 " ] || fail "WALRUS_THREADS=2"
cmp -s "$tmp/out-of-bench/scaling_results.csv" "$tmp/out-of-bench/scaling_results_live.csv" || fail "the file for those who watch"
first_line scaling_results threads,throughput
first_line batch_scaling_results threads,entries_per_second,mb_per_second,batches_per_second
[ "$(cut -d, -f4 "$tmp/out-of-bench/latency.csv" | sort -u | tr '\n' ' ')" = "every:100ms sync " ] || fail "WALRUS_FSYNC=100"
if [ -n "$plots" ]; then
    drawn "$tmp/out-of-bench/benchmark_throughput.svg" "dirty pages" "entries per second"
    drawn "$tmp/out-of-bench/read_benchmark_throughput.svg" "written" "MiB per second"
    drawn "$tmp/out-of-bench/batch_scaling_results.svg" "threads"
fi
expect 64 env WALRUS_BATCH_SIZE=2001 "$WALRUS" bench reference
err_has "invalid value '2001' in the environment variable WALRUS_BATCH_SIZE"
expect 64 "$WALRUS" bench reference nonsense
expect 74 "$WALRUS" bench reference --output "$tmp/no/such/place"
left_over "bench reference"

# ---- all: its files, and a summary of what came of each step; what cannot run is told of
expect 0 "$WALRUS" bench all --quick --output "$tmp/all" open topics --json
json '[(row["step"], row["code"]) for row in o] == [("open", 0), ("topics", 0)]'
for text in "- command: \`walrus bench all --quick\`" "## Opening a log" "| open after a close |" "walrus bench topics --topics=100"; do
    grep -qF -- "$text" "$tmp/all/summary.md" || fail "the summary has no '$text'"
done
[ "$(wc -l <"$tmp/all/open.csv")" = 4 ] && [ "$(wc -l <"$tmp/all/topics.jsonl")" = 6 ] || fail "bench all: $(ls -l "$tmp/all")"
[ -z "$plots" ] || drawn "$tmp/all/open.svg" "open after a kill"
mkdir "$tmp/elsewhere"
cp "$WALRUS" "$tmp/elsewhere/walrus"
expect 69 "$tmp/elsewhere/walrus" bench topics
err_has "cannot run the benchmark program"
mkdir "$tmp/elsewhere/bench"
cp "${WALRUS%/*}/bench/walrus-bench" "$tmp/elsewhere/bench"
expect 0 "$tmp/elsewhere/walrus" bench all --quick --output "$tmp/all" mount topics
err_has "did not mount"
out_has "not available here"
grep -q '^`walrus bench mount .*not available here' "$tmp/all/summary.md" || fail "the summary says nothing of the mount"
grep -qF "| list |" "$tmp/all/summary.md" || fail "what came after a step that could not run"
expect 74 "$WALRUS" bench all --quick --output "$tmp/all" --dir "$tmp/no/such/place" open topics
[ "$(grep -c 'failed' "$tmp/all/summary.md")" = 2 ] || fail "the summary of two steps that failed"
expect 64 "$WALRUS" bench all nonsense
expect 74 "$WALRUS" bench all --output "$tmp/no/such/place"
left_over "bench all"

# ---- the scripts that draw the pictures and print the targets
bench_dir=$(cd "$(dirname "$0")/../../../tools/bench" && pwd)
expect 66 bash "$bench_dir/pictures" -w "$tmp/none"
expect 64 bash "$bench_dir/pictures" -x
# A stand-in for walrus, with known rates.
cat >"$tmp/known" <<'KNOWN'
#!/bin/bash
rate=300
[[ $* != *backend=fd* ]] || rate=100
echo "{\"side\": \"walrus\", \"entries_per_second\": $rate}"
[[ $* != *peer=none* ]] || exit 0
ratio=0.7
for side in "populated mapping" "memcpy + pwrite" "a plain file"; do
    echo "{\"side\": \"$side\", \"ratio\": $ratio, \"ratio_low\": 0.1, \"ratio_high\": 9}"
done
KNOWN
chmod +x "$tmp/known"
expect 0 bash "$bench_dir/targets" -w "$tmp/known"
[ "$(grep -ow 'met\|missed' "$tmp/out" | xargs)" = "missed missed met met" ] || fail "targets: $(cat "$tmp/out")"
out_has "3.00 ( 3.00 ..  3.00)"
expect 74 bash "$bench_dir/targets" -w /bin/false mmap

finish
