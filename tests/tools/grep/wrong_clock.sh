#!/bin/bash
# Lines are shown with their real time, and found by it, after the clock was ahead or behind.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
command -v faketime >/dev/null || skip "needs faketime"
setup
log=$DATA
walrus() { "$WALRUS" -D "$log" "$@"; }
log_at() { echo "$2" | DONT_FAKE_MONOTONIC=1 faketime -f "$1" "$WALRUS" -D "$DATA" produce "${3:-logs/app}" || fail "produce at $1"; }
words() { walrus "$@" | xargs; }

check_searches() {
    expect "$1: a period" "right1 right2 right3" "$(words grep --since 1h --until now . logs/app)"
    expect "$1: --since" "ahead right1 right2 right3" "$(words grep -h --since 1h . logs)"
    expect "$1: --until" "old behind" "$(words grep --until 1h . logs/app)"
    expect "$1: -n" "3:right1 5:right2 6:right3" "$(words grep -n --since 1h right logs/app)"
    expect "$1: -c" 3 "$(words grep -c --since 1h --until now . logs/app)"
    expect "$1: --last" "right1 right2 right3" "$(words grep --last 3 --since 1h . logs/app)"
    expect "$1: --merge" "right1 right2 right3" "$(words grep -h --merge --since 1h --until now . logs)"
    expect "$1: context" "right1" "$(words grep -C1 --since 1h --until now right1 logs/app)"
    expect "$1: tail" "ahead right1 right2 right3" "$(words tail --since 1h logs/app)"
    expect "$1: cat" "right1 right2 right3" "$(words cat -o -1h:now logs/app)"
    expect "$1: cat -n" "right1 right2" "$(words cat -n 2 -o -1h:now logs/app)"
    expect "$1: times" "-24 9600 0 -5 0 0" \
        "$(walrus cat --json logs/app | jq '(.time_ns / 1e9 - now) / 3600 | round | . + 0' | sed 's/^-0$/0/' | xargs)"
}

log_at -1d old
log_at +400d ahead
log_at +0 right1
log_at -5h behind
log_at +0 right2
# shellcheck disable=SC2119
start
timeout 100 "$WALRUS" -D "$DATA" tail -f -n 1 logs/app >"$WORK/followed" 2>&1 &
follower=$!
eventually grep -q right2 "$WORK/followed"
echo right3 >>"$MNT/logs/app"
eventually grep -q right3 "$WORK/followed"
kill "$follower"
expect "a follower sees no loss" "right2 right3" "$(xargs <"$WORK/followed")"
check_searches mounted
crash
check_searches "after a kill"
walrus compress >/dev/null || fail compress
check_searches packed
walrus backup "$WORK/backup" >/dev/null || fail backup
for _ in 1 2; do
    walrus copy --to "$WORK/hub" logs >/dev/null || fail copy
done
log=$WORK/backup check_searches backup
log=$WORK/hub check_searches copy

# The clock was ahead two days ago.
log_at -3d a1 two/a
log_at +400d ahead two/a
log_at -2d a2 two/a
log_at -1d b1 two/b
log_at -2h a3 two/a
log_at -10m b2 two/b
log_at -5m a4 two/a
expect "--merge" "a1 ahead a2 b1 a3 b2 a4" "$(words grep -h --merge . two)"
expect "--merge -m" "1:a1 2:ahead 3:a2 1:b1 2:b2" "$(words grep -hn --merge -m 3 . two)"
expect "--last of two topics" "a3 b2 a4" "$(words grep -h --last 3 . two)"
expect "--last of one topic" "ahead a2 a3 a4" "$(words grep --last 4 . two/a)"
expect "--since" a4 "$(words grep --since 1h . two/a)"
expect "--since the future" ahead "$(words grep --since tomorrow . two/a)"
walrus trim two/a -1d >/dev/null || fail trim
expect "a trim by time" "a3 a4" "$(words cat two/a)"
finish
