#!/bin/bash
# Every command that takes a time accepts the same forms, and says when it may have misread one.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

export WALRUS_FSYNC=none

is_silent() {
    [ ! -s "$tmp/err" ] || fail "a needless note: $(cat "$tmp/err")"
}

# with_time TIME CHECK...: gives TIME to each command but trim, and runs CHECK after each.
with_time() {
    local time=$1
    shift
    expect 0 "$WALRUS" cat t -o "$time"
    "$@"
    expect 0 "$WALRUS" cat t -o "start:$time"
    "$@"
    expect 0 "$WALRUS" cursor set t "$time"
    "$@"
    echo x | expect 0 "$WALRUS" produce --producer-time "$time" stamped
    "$@"
    printf '@time\t%s\nstamped\tx\n' "$time" | expect 0 "$WALRUS" batch
    "$@"
}

seq 40 | expect 0 "$WALRUS" produce t

# ---- a time without a zone is local
export TZ=PST8
with_time '2020-01-01 10:00' is_silent
with_time '2020-01-01 10:00 local' is_silent
expect 0 "$WALRUS" cat stamped --json
json '[e["producer_time"][:16] for e in o] == ["2020-01-01T18:00"] * 4'
with_time yesterday is_silent

# ---- --since and --until take an age or a time, or give the parser's reason
for time in 10m 600 '1 month ago' 1month 20200107 'Jan 5, 2020' ' yesterday '; do
    expect 0 "$WALRUS" grep -c --since "$time" --until +10m '' t
    out_is <(echo 40)
done
expect 1 "$WALRUS" grep --since 22000107 '' t
expect 64 "$WALRUS" grep --since 2020-02-30 '' t
err_has "that date does not exist"
expect 64 "$WALRUS" grep --since 1115 '' t
err_has "ambiguous"

# ---- what frees data does not take 6m for six minutes
for age in -6m '6m ago'; do
    expect 64 "$WALRUS" trim t "$age"
    err_has "write -6min or -6months"
done
for age in -6min -6months -1h30m; do
    expect 0 "$WALRUS" trim t "$age"
done
expect 64 "$WALRUS" topic config t retention=age:6m
err_has "6min or 6months"
expect 0 "$WALRUS" topic config t retention=age:6000000s
expect 0 "$WALRUS" topic config t
out_has "retention=age:100000min"

# ---- an unknown zone is not taken for UTC
export TZ=Asia/Tokio
expect 64 "$WALRUS" trim t today
err_has "TZ names no time zone"
expect 0 "$WALRUS" cat t -o '2020-01-01 10:00Z'

# ---- London's clock skips one hour, and repeats another
export TZ=GMT0BST,M3.5.0/1,M10.5.0
expect 0 "$WALRUS" cat t -o '2020-03-29 01:30 local'
err_has "skips that time"
expect 0 "$WALRUS" cat t -o '2020-10-25 01:30 local'
err_has "twice"
printf '@time\t%s 01:30\nstamped\tx\n' 2020-01-01 2020-10-25 2020-03-29 | expect 0 "$WALRUS" batch
err_has "line 3: the local clock shows that time twice"

# ---- --at stores UTC, and warns about the past
export TZ=PST8
echo past | expect 0 "$WALRUS" produce --at '2020-01-01 10:00' jobs
err_has "2020-01-01T18:00:00Z is in the past"
for time in now +1h 'tomorrow 09:00'; do
    echo "$time" | expect 0 "$WALRUS" produce --at "$time" jobs
    is_silent
done
expect 0 "$WALRUS" cat jobs -o -1 -f '%{walrus.not-before}'
out_has T17:00:00.000000000Z
expect 0 "$WALRUS" consume jobs
out_is <(printf 'past\nnow\n')

# ---- the header takes what `date --rfc-3339` prints, and stores the form that every version reads
echo a | expect 0 "$WALRUS" produce --header 'walrus.not-before=2020-01-31 12:00:00+01:00' --header 'a=2020-01-31 12' spaced
printf '@header\twalrus.not-before=2020-01-31 12:00:00.5-01:00\nspaced\tb\nCOMMIT\n' | expect 0 "$WALRUS" batch
expect 0 "$WALRUS" cat spaced -f '%{walrus.not-before} %{a};'
out_is <(printf '2020-01-31T12:00:00+01:00 2020-01-31 12;2020-01-31T12:00:00.5-01:00 ;')

# ---- a slip into the future neither removes nor skips the entries
for time in +0s +1h tomorrow; do
    expect 64 "$WALRUS" trim t "$time"
    err_has "write -1h"
    expect 64 "$WALRUS" cursor set t "$time"
    err_has "write -1h"
done
expect 0 "$WALRUS" cursor set t 2200-01-01T00:00Z
out_is <(echo "t: 0 -> 40")
err_has "in the future"

# ---- a time of day that lacks its quotes does not become a topic
for words in 'produce --at tomorrow 09:00' 'produce --producer-time Today 9:00' 'produce t --at tomorrow 09:00' \
    'trim t yesterday 09:00' 'trim -o yesterday 09:00' 'cursor set t yesterday 09:00' 'cat -o yesterday 09:00'; do
    read -ra arguments <<<"$words"
    expect 64 "$WALRUS" "${arguments[@]}" <<<x
    err_has "quote the whole time"
done
expect 66 "$WALRUS" cat 09:00
echo x | expect 0 "$WALRUS" produce --at 'tomorrow 00:00' 09:00
is_silent
echo x | expect 0 "$WALRUS" produce --producer-time 2020-01-01 09:00
err_has "quote the whole time"

# ---- a time of day is never a silent range of sequences
expect 64 "$WALRUS" cat t -o 09:30
err_has "write -o 'today 09:30'"
expect 0 "$WALRUS" cat t -o 9:30
out_is <(seq 10 30)
err_has "range of sequences"
expect 0 "$WALRUS" cat t -o 9:+21
out_is <(seq 10 30)
is_silent
expect 64 "$WALRUS" cat t -o 'yesterday 09:00:10:30'
err_has "needs its day too"
expect 0 "$WALRUS" cat t -o 'yesterday 09:00:yesterday 10:30'
is_silent
expect 0 "$WALRUS" cursor set t 00:00

finish
