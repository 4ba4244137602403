#!/usr/bin/env bash
# What the commands say and do about damage and retention. The argument names the case.
# shellcheck disable=SC2317 # the cases are called by name
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../../tools/lib.sh"

needs() {
    command -v "$1" >/dev/null || { echo "skipped: needs $1"; exit 77; }
}

age_in_words() {
    local age
    expect 0 "$WALRUS" topic create web
    for age in 6months 2weeks 1year; do
        "$WALRUS" topic config web "retention=age:$age" || fail "age:$age is refused"
    done
}

# A user who means six months must learn that the value was read as minutes, and that entries go.
age_that_frees_entries() {
    needs faketime
    needs script
    lines 2000 | FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 expect 0 faketime -f -1d "$WALRUS" produce web
    expect 0 "$WALRUS" topic config web retention=age:30d
    # shellcheck disable=SC2016 # script starts a shell, which gets a terminal
    expect 0 script -qec '"$WALRUS" topic config web retention=age:6m' /dev/null </dev/null
    [ "$failures" = 0 ] || exit 99
    if ! grep -q minutes "$tmp/out" || ! grep -qE 'entries|bytes' "$tmp/out"; then
        fail "age:6m frees a day-old history in silence: '$(cat "$tmp/out")'"
    fi
}

"$1" || fail "the case $1 has failed"
finish
