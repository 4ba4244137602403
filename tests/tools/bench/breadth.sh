#!/bin/bash
# `walrus bench breadth` runs every row through every interface, checks the work, and leaves nothing behind.
# shellcheck disable=SC2154
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || { echo "skipped: no /dev/fuse" >&2; exit 77; }
mkdir "$tmp/bench" "$tmp/bin"
few=(--runs=1 --lines=2000 --dir="$tmp/bench" --json)

expect 0 "$WALRUS" bench breadth "${few[@]}"
json '{row["interface"] for row in o} == {"mount", "daemon", "direct", "url", "remote", "cluster"}'
json 'all(row["walrus_kb" if row["row"] in ("copy-bytes", "copy-files-memory") else "walrus_ms"] > 0 and row["ratio"] > 0 for row in o)'
"$WALRUS" bench breadth --help | tr -s ' \n' ' ' >"$tmp/help"
json "all(row['row'] in open('$tmp/help').read() for row in o)"

expect 0 "$WALRUS" bench breadth "${few[@]}" --via=direct,mount 'cat-[sl][ho]*' echo
json '[row["row"] + " " + row["interface"] for row in o] == ["echo mount", "cat-short direct", "cat-long direct"]'
expect 0 "$WALRUS" bench breadth "${few[@]}" --via=remote --delay=100ms echo
json 'o[0]["walrus_ms"] >= 100' # no run can be faster than its round trips

# With this tail, the two sides print different lines.
printf '#!/bin/sh\necho wrong\n' >"$tmp/bin/tail"
chmod +x "$tmp/bin/tail"
PATH=$tmp/bin:$PATH expect 74 "$WALRUS" bench breadth "${few[@]}" --via=direct tail-many
err_has "tail-many failed"

# The last check also covers a run that is stopped in the middle of a row.
"$WALRUS" bench breadth "${few[@]}" --runs=101 --via=remote tail-f-pipe &
until_true compgen -G "$tmp/bench/*/plain/tail-f-pipe-*" || fail "the row never began"
kill $! || fail "the benchmark ended by itself"
wait $! && fail "a stopped benchmark succeeded"

expect 64 "$WALRUS" bench breadth nonsense
expect 64 "$WALRUS" bench breadth --via=pigeon
expect 64 "$WALRUS" bench breadth --via=direct ls-l
expect 64 "$WALRUS" bench breadth --delay=2s
[ -z "$(ls -A "$tmp/bench")" ] || fail "bench breadth left $(ls "$tmp/bench")"
finish
