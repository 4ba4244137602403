#!/bin/bash
# A terminal gets reports that are easier to read. A script gets what it has always got.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

export WALRUS_FSYNC=none

on_terminal() {
    script -qec "'$WALRUS' $1" /dev/null </dev/null | tr -d '\r' >"$tmp/out"
    [ "${PIPESTATUS[0]}" = 0 ] || fail "$1 on a terminal"
}

# ---- sizes: 3,072 lines of 1,024 bytes
yes "$(printf '%01023d' 0)" | head -n 3072 | expect 0 "$WALRUS" produce t
expect 0 "$WALRUS" group create --job-timeout 7s mail
expect 0 "$WALRUS" cursor set -g mail t start
for command in stat "stat --space" "topic ls -l" "topic info t" "group describe mail"; do
    read -ra words <<<"$command"
    expect 0 "$WALRUS" "${words[@]}"
    out_has " 3145728"
    on_terminal "$command"
    out_has " 3.0M"
    grep -v offset "$tmp/out" | grep -E ' [0-9]{7}' && fail "$command shows a size without a unit"
done
on_terminal "stat --json"
out_has 3145728

# ---- group config without a setting
on_terminal "group config mail"
out_has job-timeout=7s
expect 0 "$WALRUS" group config mail
out_is /dev/null
err_has "walrus group ls"
on_terminal "group config mail --json"
out_is /dev/null
expect 66 "$WALRUS" group config missing

# ---- help: it fits two screens, and every command can be found
expect 0 "$WALRUS" help
out_has "  cursor set  "
names=$(awk '/^  [a-z]/ { print $1 }' "$tmp/out" | sort -u)
"$WALRUS" --help >"$tmp/short"
on_terminal help
out_is "$tmp/short"
[ "$(wc -l <"$tmp/out")" -le 60 ] || fail "the help is longer than two screens"
[ "$(awk '/^Other commands/ { getline; print } /^  [a-z]/ { print $1 }' "$tmp/out" | xargs -n 1 | sort -u)" = "$names" ] ||
    fail "a command or family is missing"
expect 0 "$WALRUS" help cursor
out_has "walrus cursor set"

# ---- a retention that is only a limit
expect 0 "$WALRUS" topic create --retention 7days,1G week
expect 0 "$WALRUS" topic config week
out_has retention=age:7d,bytes:1073741824

# ---- one entry
seq 2 | expect 0 "$WALRUS" produce pair
expect 0 "$WALRUS" trim --dry-run pair 1
out_has "remove 1 entry;"

# ---- a time that people can read
expect 0 "$WALRUS" tail -n 1 --format '%T' pair
ms=$(cat "$tmp/out")
expect 0 "$WALRUS" tail -n 1 --format '%I %s' pair
out_has "$(date -u -d "@${ms%???}" +%FT%T).${ms: -3}Z 2"

# ---- a mistake names what was probably meant
expect 64 "$WALRUS" tail -f '%I %s' pair
err_has "give a format with --format"
expect 64 "$WALRUS" cat --since=1h -o 1 pair
err_has "it takes times too"
expect 0 "$WALRUS" cat --since tomorrow pair
err_has "in the future"
expect 64 "$WALRUS" restore
err_has "backup DIR"
expect 64 "$WALRUS" topic config pair topic_bytes_max=5M
err_has "an option of the mount"
expect 66 "$WALRUS" topic config missing sync=each
err_has "walrus topic create"

# ---- compress
expect 0 "$WALRUS" compress --on
out_has "compression is on"
out_has "for 3.0M bytes of entries"
grep -q uncompressed "$tmp/out" && fail "a few small blocks are worth no line"

finish
