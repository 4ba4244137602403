#!/bin/bash
# rows.sh PART PARTS - runs a part of the rows of `walrus bench` on small inputs. Each row checks its own work.
# shellcheck disable=SC2154 source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || skip "no access to /dev/fuse"
mkdir "$tmp/bench"
mapfile -t cases < <("$WALRUS" bench --list | awk -v part="$1" -v parts="$2" 'NR % parts == part { print $1 }')
((${#cases[@]} > 20)) || fail "there are only ${#cases[@]} cases"

expect 0 "$WALRUS" bench --quick --json --dir="$tmp/bench" "${cases[@]}"
for case in "${cases[@]}"; do
    grep -qF "\"row\": \"$case\"" "$tmp/out" || grep -qF "$case is not measured" "$tmp/err" || fail "no word about $case"
done
json 'all(row["walrus"] > 0 and (row["peer"] is None) == (row["ratio"] is None) for row in o)'
# BullMQ is no Debian package, and FUSE over io_uring is off by default. walrus's side of BullMQ's rows has still run.
grep -v 'npm install\|enable_uring' "$tmp/err" | sed 's/^/skipped: /; s/$/; see tools\/install-packages peers/' >&2

# Stored bytes do not depend on the machine. With three copies on four nodes, one topic gives a node 4/3 of its share.
json 'all(row["walrus"] < 1.2 for row in o if row["row"] in ("scale-topics", "scale-partitions"))'
json 'all(1.25 < row["walrus"] < 1.45 for row in o if row["row"] == "scale-one-topic")'
[ -z "$(ls -A "$tmp/bench")" ] || fail "the rows left $(ls "$tmp/bench")"
finish
