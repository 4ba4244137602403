#!/bin/bash
# A terminal gets reports that are easier to read. A script gets what it has always got.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

export WALRUS_FSYNC=none

on_terminal() {
    script -qec "'$WALRUS' $1" /dev/null </dev/null | tr -d '\r' >"$tmp/out"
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

# ---- help: the first commands come first, and every other one can be found
expect 0 "$WALRUS" help
out_has "  bench writes  "
names=$(awk '/^  [a-z]/ { print $1 }' "$tmp/out" | sort -u)
on_terminal help
[ "$(awk '/^  [a-z]/ { print $1 }' "$tmp/out" | sort)" = "$names" ] || fail "not one line for each command or family"
[ "$(awk '/^  [a-z]/ { print $1 }' "$tmp/out" | head -n 5 | xargs)" = "mount produce cat consume stat" ] ||
    fail "the first commands"
expect 0 "$WALRUS" help bench
out_has "walrus bench writes"

# ---- a retention that is only a limit
expect 0 "$WALRUS" topic create --retention '7days, 1K' week
expect 0 "$WALRUS" topic config week
out_has retention=age:7d,bytes:1024

finish
