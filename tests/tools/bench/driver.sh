#!/bin/bash
# The driver of `walrus bench`: choosing rows, reporting, noticing undone work, publishing and cleaning up.
# shellcheck disable=SC2154 source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || skip "no access to /dev/fuse"
top=$(cd "$(dirname "$0")/../../.." && pwd)
build=$(dirname "$(dirname "$(realpath "$WALRUS")")")
cd "$tmp" || exit 99
export TMPDIR="$tmp/a place"
mkdir "$TMPDIR"
seq -f 'line %.0f of a log' 3000 >log

# ---- the commands of the manual of 0.4.0 name these cases
while IFS='|' read -r wanted words; do
    # shellcheck disable=SC2086
    expect 0 "$WALRUS" bench $words --list
    [ "$(cut -d ' ' -f 1 out | xargs)" = "$wanted" ] || fail "bench $words lists $(cut -d ' ' -f 1 out | xargs)"
done <<'END'
jobs-single/8|cluster --duration=500ms --no-nats --retries --ack-on-read --batch=10 --workers=8 jobs-single
pipe pipe-state pipe-idle|mount --runs=3 --size=1M --lines=log pipe pipe-state pipe-idle
cat grep|space log --duration=1s --runs=5 cat grep
sed-packed cat-packed|breadth --runs=11 --via=mount --log=log sed-packed cat-packed
scale-topics scale-partitions scale-one-topic|cluster --runs=1 --no-nats scale
open-closed open-killed create-topics open-topics|all --quick --output results open topics
library-append/none|writes -t 1 --fsync=none --runs=1 --duration=200ms --csv writes.csv
END
for wrong in "" nonsense jobs-single/7 "--runs=0 pipe" "--log=missing pipe" "--via=direct echo" "--build=. pipe" \
    "--publish=. pipe" "--publish=$top --quick" "--min-size=2k peers"; do
    # shellcheck disable=SC2086
    expect 64 "$WALRUS" bench $wrong
done

# ---- a script, a loop in C, and a row without a peer
expect 0 "$WALRUS" --json bench --quick --csv=csv pipe-grep write open-killed
json '[(row["row"], row["peer"]) for row in o] == [("pipe-grep", "between files"), ("write", "files"), ("open-killed", None)]'
json 'abs(o[0]["ratio"] * o[0]["peer_value"] / o[0]["walrus"] - 1) < 1e-6'
[ "$(cut -d , -f 1 csv | xargs)" = "row pipe-grep write open-killed" ] || fail "the CSV file has $(cat csv)"

# ---- another build; one that loses a line gets no figure, and the next row still runs
mkdir -p lossy/bin
ln -s "$build/fs/walrusfs" lossy/bin
cat >lossy/bin/walrus <<END
#!/bin/sh
[ "\$1 \$2" != "produce t" ] || { sed 7d "\$3" | "$WALRUS" produce t; exit; }
exec "$WALRUS" "\$@"
END
chmod +x lossy/bin/walrus
expect 74 "$WALRUS" bench --quick --json --against=lossy produce-short append-short open-closed
err_has "produce-short failed with the other build"
err_has "open-closed is not compared with the other build, which needs"
json '[(row["row"], row["peer"]) for row in o] == [("append-short", "the other build"), ("open-closed", None)]'

# ---- what is missing is named
rm lossy/bin/walrusfs
expect 69 "$WALRUS" bench --quick --build=lossy pipe
err_has "pipe is not measured, because it needs $tmp/lossy/bin/walrusfs"
expect 69 env PATH=/nowhere "$WALRUS" bench pipe
err_has "need Python"

# ---- publishing replaces only the chosen figures, and needs real logs
mkdir -p source/tools/bench source/docs
grep '^case\|^pipe-idle' "$top/tools/bench/figures.tsv" >source/tools/bench/figures.tsv
printf 'before\n<!-- figures: pipe-idle size-auth size-access -->\n<!-- end -->\nafter\n' >source/README.md
expect 0 "$WALRUS" bench --redraw=source
grep -q size-auth'`' source/README.md && fail "a row without a figure is shown"
old=$(grep '^| .pipe-idle' source/README.md) || fail "the page lacks its figure"
expect 69 "$WALRUS" bench --publish=source size-auth
err_has "real logs"
expect 0 "$WALRUS" bench --publish=source --log=log size-auth
[ "$(grep '^| `\|^before\|^after' source/README.md | sed 's/^| .size-auth.* kB | .gzip -6.: .* kB | [0-9.]* |$/new/')" = \
    "$(printf '%s\n' before "$old" new after)" ] || fail "the page has $(cat source/README.md)"
grep -q "$("$WALRUS" version)" source/README.md || fail "the page does not say what was measured"

# ---- a signal leaves neither a mount nor a file
"$WALRUS" bench --duration=10m --peer=none sustained-echo --lines=2000 &
until_true compgen -G "$TMPDIR/*/*/mnt/t" || fail "the row does not start"
kill $!
wait $!
[ $? = 143 ] || fail "the driver did not end by its signal"
[ -z "$(ls -A "$TMPDIR")" ] || fail "the benchmarks left $(ls "$TMPDIR")"
finish
