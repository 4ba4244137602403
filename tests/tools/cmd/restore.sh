#!/bin/bash
# topic ls --deleted, topic restore and topic purge, through the daemon and without it.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
unset WALRUS_RETENTION
walrus() { "$WALRUS" -D "$DATA" "$@"; }
code_of() { walrus "$@" >/dev/null 2>"$WORK/said"; echo $?; }

delete_through_mount() {
    mkdir "$MNT/$1"
    seq 10 | walrus produce "$1/jobs"
    walrus topic config "$1/jobs" sync=each
    walrus consume -n 3 "$1/jobs" >/dev/null
    seq 2 >>"$MNT/$1/twice" && rm "$MNT/$1/twice"
    seq 5 >>"$MNT/$1/twice"
    echo secret >>"$MNT/$1/secret"
    rm "$MNT/$1/"{jobs,twice}
    walrus topic rm "$1/secret"
    echo newer | walrus produce "$1/jobs"
}

bring_back() {
    expect "deleted" "$1/twice $1/jobs $1/twice $1/secret" "$(walrus topic ls --deleted "$1" | xargs)"
    expect "details" "2 10 5 1" "$(walrus topic ls --deleted -l "$1" | awk 'NR > 1 { print $2 }' | xargs)"
    expect "a name in use" 64 "$(code_of topic restore "$1/jobs")"
    grep -q -- --as "$WORK/said" || fail "no hint of --as: $(cat "$WORK/said")"
    expect "--as" "$1/back: restored with 10 entries" "$(walrus topic restore "$1/jobs" --as "$1/back")"
    expect "entries" "$(seq 10)" "$(walrus cat "$1/back")"
    expect "cursor" 3 "$(walrus cursor get "$1/back")"
    expect "settings" sync=each "$(walrus topic config "$1/back" | grep ^sync)"

    local older
    older=$(walrus topic ls --deleted --json "$1" | jq 'select(.entries == 2) | .id')
    expect "--id" "$1/twice 2" "$(walrus topic restore --id "$older" --json | jq -r '"\(.topic) \(.entries)"')"
    expect "purge" "1 1" "$(walrus topic purge --json "$1/secret" "$1/twice" | jq .purged | xargs)"
    expect "the live namesake" "$(seq 2)" "$(walrus cat "$1/twice")"
    expect "after a purge" 66 "$(code_of topic restore "$1/secret")"
    expect "purge without a name" 64 "$(code_of topic purge)"
    expect "nothing is left" "" "$(walrus topic ls --deleted "$1")"
}

start -o undo=1h
delete_through_mount served
delete_through_mount alone
bring_back served
expect "at the mount" "$(seq 10)" "$(cat "$MNT/served/back")"
rm "$MNT/served/back"
stop
bring_back alone
expect "stat" 1 "$(walrus stat --json | jq 'select(.type == "log" and .undo_bytes > 0) | .deleted_topics')"
expect "--all" 1 "$(walrus topic purge --all --json | jq .purged)"
expect "after --all" "" "$(walrus topic ls --deleted)"

# A log that was never mounted keeps as much as a mounted one.
rm -r "$DATA"
seq 300000 | walrus produce web
walrus pipe web sevens grep 777
walrus topic create --partitions 2 orders
seq 5 | walrus produce orders/1
walrus topic rm web orders
walrus topic restore web >/dev/null && walrus topic restore orders >/dev/null
expect "after a pipe and topic rm" "300000 5" "$(walrus cat web | wc -l) $(walrus cat orders | wc -l)"
finish
