#!/bin/bash
# Every command that takes a time accepts the same forms, and says when it may have misread one.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

export WALRUS_FSYNC=none

is_silent() {
    [ ! -s "$tmp/err" ] || fail "a needless note: $(cat "$tmp/err")"
}

# with_time TIME CHECK...: gives TIME to each command, and runs CHECK after each.
with_time() {
    local time=$1
    shift
    expect 0 "$WALRUS" cat t -o "$time"
    "$@"
    expect 0 "$WALRUS" cat t -o "start:$time"
    "$@"
    expect 0 "$WALRUS" trim t "$time"
    "$@"
    expect 0 "$WALRUS" cursor set t "$time"
    "$@"
    echo x | expect 0 "$WALRUS" produce --producer-time "$time" stamped
    "$@"
    printf '@time\t%s\nstamped\tx\n' "$time" | expect 0 "$WALRUS" batch
    "$@"
}

seq 40 | expect 0 "$WALRUS" produce t

# ---- a time without a zone is UTC, and users in other zones are told
export TZ=PST8
with_time '2020-01-01 10:00' err_has "read as 2020-01-01T10:00:00Z"
with_time '2020-01-01 10:00 local' is_silent
expect 0 "$WALRUS" cat stamped --json
json '[e["producer_time"][:16] for e in o] == ["2020-01-01T10:00"] * 2 + ["2020-01-01T18:00"] * 2'
with_time yesterday is_silent

# London has the time of UTC only in winter.
export TZ=GMT0BST,M3.5.0/1,M10.5.0
expect 0 "$WALRUS" cat t -o '2020-01-01 10:00'
is_silent
expect 0 "$WALRUS" cat t -o '2020-07-01 10:00'
err_has "without a zone are UTC"
expect 0 "$WALRUS" cat t -o '2020-03-29 01:30 local'
err_has "skips that time"
expect 0 "$WALRUS" cat t -o '2020-10-25 01:30 local'
err_has "twice"

# ---- --at stores UTC, and warns about the past
export TZ=PST8
echo past | expect 0 "$WALRUS" produce --at '2020-01-01 10:00' jobs
err_has "without a zone are UTC"
err_has "2020-01-01T10:00:00Z is in the past"
for time in now +1h 'tomorrow 09:00'; do
    echo "$time" | expect 0 "$WALRUS" produce --at "$time" jobs
    is_silent
done
expect 0 "$WALRUS" cat jobs -o -1 -f '%{walrus.not-before}'
out_has T17:00:00.000000000Z
expect 0 "$WALRUS" consume jobs
out_is <(printf 'past\nnow\n')

# ---- trim refuses the future in the new forms too
for time in +1h 'tomorrow 09:00'; do
    expect 64 "$WALRUS" trim t "$time"
    err_has "in the future"
done

# ---- a time of day is never a silent range of sequences
expect 0 "$WALRUS" cat t -o 09:30
out_is <(seq 10 30)
err_has "range from sequence 9"
expect 0 "$WALRUS" cat t -o 9:+21
out_is <(seq 10 30)
is_silent
expect 64 "$WALRUS" cursor set t 09:30
err_has "needs its day"

finish
