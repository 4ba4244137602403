#!/bin/bash
# `walrus bench mount` runs its rows, and leaves nothing behind. What it measures is no test.
. "$(dirname "$0")/../../fs/lib.sh"
setup
"$WALRUS" --json bench mount --runs=1 --duration=50ms --size=1M --dir="$WORK" --csv="$WORK/csv" write write10x1 echo busy-poll each10x1 \
    >"$WORK/out" || fail "bench mount"
expect "rows and sides" 16 "$(wc -l <"$WORK/out")"
python3 - "$WORK/out" <<'PY' || fail "what it says"
import json, sys
for line in open(sys.argv[1]):
    row = json.loads(line)
    assert row['per_second'] > 0 and row['ratio'] > 0, row
PY
expect "rows of the CSV file" 17 "$(wc -l <"$WORK/csv")"
expect "walrus alone" 3 "$("$WALRUS" --json bench mount --peer=none --runs=1 --duration=10ms --size=1M --dir="$WORK" write each10x1 | wc -l)"
expect "the sides that run commands" 4 "$("$WALRUS" --json bench mount --runs=1 --size=2K --dir="$WORK" commands commands-retries | wc -l)"
seq 300 >"$WORK/lines"
rows=(cat-drain cat-drain-pipe sed-drain)
"$WALRUS" --json bench mount --runs=1 --size=1M --lines="$WORK/lines" --dir="$WORK" "${rows[@]}" >"$WORK/out" || fail "the rows with --lines"
expect "their sides" $((2 * ${#rows[@]})) "$(wc -l <"$WORK/out")"
# Two batches, with equal lines, an empty line, JSON, and a last line that has no end.
{ yes 'the same line' | head -n 1200; printf '%s\n' '' '{"level": 3}'; printf cut; } >"$WORK/log"
"$WALRUS" --json bench mount --runs=1 --size=1K --lines="$WORK/log" --dir="$WORK" filter-cheap filter-costly unique-cat unique-write \
    >"$WORK/out" || fail "the rows of exactly-once"
expect "their sides" 8 "$(wc -l <"$WORK/out")"
"$WALRUS" --json bench mount --runs=1 --size=1K --lines="$WORK/log" --dir="$WORK" pipe pipe-state pipe-idle \
    pipe-grep pipe-awk pipe-keys >"$WORK/out" || fail "the rows of walrus pipe"
expect "their sides" 11 "$(wc -l <"$WORK/out")"
rows=(pipe-waiting pipe-coprocess pipe-coprocess-idle)
command -v parallel >/dev/null && rows+=(pipe-parallel) || echo "skipped: no GNU parallel, so no row compares with it" >&2
"$WALRUS" --json bench mount --runs=1 --size=1K --dir="$WORK" "${rows[@]}" >"$WORK/out" || fail "the rows of -j and --coprocess"
expect "their sides" $((2 * ${#rows[@]} - 1)) "$(wc -l <"$WORK/out")"
# This filter's output depends on its process, so the check after the run must fail.
mkdir "$WORK/bin"
printf '#!/bin/sh\ncat >/dev/null; echo $$\n' >"$WORK/bin/sed"
chmod +x "$WORK/bin/sed"
PATH=$WORK/bin:$PATH "$WALRUS" bench mount --runs=1 --size=1K --dir="$WORK" filter-cheap >/dev/null 2>"$WORK/message"
expect "a wrong output" 74 $?
grep -q "command failed: .*cmp" "$WORK/message" || fail "message: $(cat "$WORK/message")"
plot=()
command -v gnuplot >/dev/null && plot=(--plot="$WORK/picture.svg") || echo "skipped: no gnuplot, so no picture is drawn" >&2
"$WALRUS" --json bench mount --runs=1 --duration=250ms --size=1M --lines="$WORK/lines" --dir="$WORK" "${plot[@]}" \
    sustained-cat-in sustained-cat-out >"$WORK/out" || fail "the sustained rows"
expect "their sides" 4 "$(wc -l <"$WORK/out")"
[ ${#plot[@]} = 0 ] || python3 - "$WORK/out" "$WORK/picture.svg" <<'PY' || fail "the bars do not have one scale"
import json, re, sys
rates = [json.loads(line)['per_second'] for line in open(sys.argv[1])]
ends = re.findall(r"<polygon fill = 'rgb[^']*' points = '([\d.]+),[\d.]+ ([\d.]+),", open(sys.argv[2]).read())
lengths = [float(right) - float(left) for left, right in ends]
for rate, length in zip(rates, lengths, strict=True):
    assert abs(rate / max(rates) - length / max(lengths)) < 0.002, (rates, lengths)
PY
"$WALRUS" bench mount --lines=/dev/null --dir="$WORK" cat-drain 2>"$WORK/message" && fail "--lines took a file without lines"
grep -q "at least one line" "$WORK/message" || fail "message: $(cat "$WORK/message")"
expect "left over" "" "$(ls -d "$WORK"/walrus-bench-* 2>/dev/null)"
"$WALRUS" bench mount --walrusfs=/nosuch/walrusfs --runs=1 --dir="$WORK" write >/dev/null 2>"$WORK/message"
expect "no daemon" 69 $?
grep -q "/nosuch/walrusfs did not mount" "$WORK/message" || fail "message: $(cat "$WORK/message")"
finish
