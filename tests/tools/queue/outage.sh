#!/bin/bash
# consume --follow --served waits while a cluster has no majority, and loses no entry by a call that is applied late.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317 # conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
pids=() consumers=()
trap '{ kill -CONT "${pids[@]}"; kill "${consumers[@]}"; "$WALRUS" cluster down c; } >/dev/null 2>&1; cleanup' EXIT
mapfile -t pids < <("$WALRUS" cluster up --json c -- --election-timeout=500ms --write-timeout=1500ms | jq .pid)
[ "${#pids[@]}" = 3 ] || { fail "no cluster"; finish; }
export WALRUS_DATA_DIR=c/data1

follow() { # TOPIC OPTION...
    "$WALRUS" consume --follow --served "${@:2}" "$1" >"$1.out" 2>"$1.said" &
    consumers+=($!)
}
has() { [ "$(xargs <"$1.out")" = "$2" ]; }
append() { seq "$2" "$3" | "$WALRUS" produce "$1"; }

# `slow` is blocked by its reader, so its next call after the outage has begun finds entries.
printf '%100000s\n' 1 | "$WALRUS" produce slow
mkfifo pipe
"$WALRUS" consume --follow --served slow >pipe 2>slow.said &
consumers+=($!)
exec 5<pipe
read -rn 1 _ <&5
eventually append slow 2 4
for topic in idle busy late; do eventually append $topic 1 1; done
follow idle --exec cat
follow busy --exec 'cat; until [ -e go ]; do sleep 0.02; done'
# `wide` has a job that runs on after the outage, and takes its third job during it.
eventually append wide 1 3
# shellcheck disable=SC2016 # the job expands its own command
follow wide -j 2 --exec 'read -r n; echo $n; until [ -e "go$n" ] || [ $n -gt 2 ]; do sleep 0.02; done'
has_sorted() { [ "$(sort -n "$1.out" | xargs)" = "$2" ]; }
eventually has_sorted wide "1 2"
eventually has idle 1
eventually has busy 1

freeze "${pids[1]}"
freeze "${pids[2]}"
touch go go2
cat <&5 >slow.out &
exec 5<&-
follow late
for topic in slow busy late wide; do eventually grep -q 'waiting for a majority' $topic.said; done
kill -CONT "${pids[1]}" "${pids[2]}"

eventually has slow "1 2 3 4"
for topic in idle busy late; do
    eventually append $topic 2 2
    eventually has $topic "$(xargs <c/mnt1/$topic)"
done
eventually append wide 4 4
eventually grep -qx 4 wide.out
touch go1
has_all() { has_sorted wide "$(sort -n c/mnt1/wide | xargs)"; }
eventually has_all

# A topic is deleted and made anew while one of its jobs runs.
eventually append anew 1 1
# shellcheck disable=SC2016
follow anew -j 2 --exec 'read -r n; echo $n; until [ -e go-anew ]; do sleep 0.02; done'
eventually has anew 1
"$WALRUS" topic rm anew || fail "the topic was not deleted"
eventually append anew 2 2
touch go-anew
eventually has anew "1 2"

# The same beside an earlier topic whose jobs overlap: each queues the next, and waits a while for it to start.
eventually append chain 1 1
eventually append later 1 1
# shellcheck disable=SC2016
follow later -j 3 chain --exec 'read -r n
    [ "$WALRUS_ENTRY_TOPIC" = chain ] || { echo $n; exit; }
    touch link$n
    sleep 0.1
    [ ! -e end-chain ] || exit 0
    echo $((n + 1)) | "$WALRUS" produce chain
    until [ -e link$((n + 1)) ] || [ -e is-anew ]; do sleep 0.02; done
    for _ in $(seq 50); do [ -e link$((n + 1)) ] || sleep 0.02; done'
eventually has later 1
"$WALRUS" topic rm later || fail "the topic was not deleted"
eventually append later 2 2
touch is-anew
eventually has later "1 2"
touch end-chain

is_settled() { "$WALRUS" stat --json | jq -se 'all(.[] | select(.topic); .lag == 0)'; }
eventually is_settled
kill "${consumers[@]}" || fail "a consumer has exited: $(cat ./*.said)"
finish
