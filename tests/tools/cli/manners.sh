#!/bin/bash
# The commands treat abbreviations, ignored signals and a closed output as other Unix programs do, and quote names.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # names must not expand; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start -o transport=plain

has_lines() { [ "$(grep -cs '' "$2")" = "$1" ]; }

# ---- abbreviations ----
echo a,b | "$WALRUS" produce --delim , short
expect "a unique abbreviation" "a b" "$(xargs <mnt/short)"
refused ambiguous "$WALRUS" produce --del 5 short </dev/null
refused ambiguous "$WALRUS" consume --job 1 short -- true

# ---- an advised command works when it is pasted ----
for group in 'night shift' "it's" '-x' 'a -- b' 'a -D b' '$(touch pasted)`touch pasted`' 'größe'; do
    "$WALRUS" group create -- "$group" && "$WALRUS" group pause -- "$group" >/dev/null
    hint=$(env -u WALRUS_DATA_DIR "$WALRUS" -D mnt consume -g "$group" short 2>&1 | sed 's/.*`walrus \(.*\)` ends that/\1/')
    env -u WALRUS_DATA_DIR bash -c "'$WALRUS' $hint" >/dev/null
    expect "after $hint" a "$("$WALRUS" consume -n 1 -g "$group" short)"
done
[ ! -e pasted ] || fail "a name ran as code"

# ---- nohup ----
echo 1 | tee -a mnt/web mnt/jobs >>mnt/awaited
mkfifo lines
nohup "$WALRUS" pipe --follow web copy cat >/dev/null 2>&1 &
followers=($!)
nohup "$WALRUS" consume --follow --exec 'cat >>ran' jobs >/dev/null 2>&1 &
followers+=($!)
nohup "$WALRUS" produce app <lines >/dev/null 2>&1 &
followers+=($!)
exec 5<>lines
echo 1 >&5
for file in mnt/copy ran mnt/app; do eventually has_lines 1 $file; done
for follower in "${followers[@]}"; do
    expect "SIGHUP is ignored" 1 $((0x$(sed -n 's/^SigIgn:\t//p' "/proc/$follower/status") & 1))
done
kill -HUP "${followers[@]}"
echo 2 | tee -a mnt/web mnt/jobs >&5
for file in mnt/copy ran mnt/app; do eventually has_lines 2 $file; done
kill "${followers[@]}"
wait "${followers[@]}"
exec 5>&-

# ---- a closed output ----
# unread pipe|socket ARGUMENT...: runs walrus with an output of that kind, whose reader has gone.
unread() {
    python3 -c '
import os, socket, sys
ends = os.pipe() if sys.argv[1] == "pipe" else [end.detach() for end in socket.socketpair()]
os.close(ends[0])
os.dup2(ends[1], 1)
os.execvp("env", ["env", "--default-signal=PIPE", *sys.argv[2:]])' "$1" "$WALRUS" "${@:2}"
}
touch mnt/idle
for kind in pipe socket; do
    for command in 'tail -f' 'consume --follow'; do
        # shellcheck disable=SC2086 # a command and its option
        unread $kind $command idle
        expect "$command ends at a closed $kind" 141 $?
    done
    unread $kind consume --timeout 300ms --exec true idle
    expect "a worker outlasts a closed $kind" 124 $?
    unread $kind pipe --timeout 300ms idle idle-copy cat
    expect "a pipe outlasts a closed $kind" 124 $?
    printf 'good\nbad\n' >>"mnt/$kind"
    unread $kind pipe --batch 1 --dead-letter "$kind-dead" $kind "$kind-out" awk '/bad/ { exit 3 } 1' 2>/dev/null
    expect "a filter's failure has nothing to do with the closed $kind" "0 bad" "$? $(cat "mnt/$kind-dead")"
    echo later | "$WALRUS" produce --delay 500ms "$kind-later"
    "$WALRUS" consume --follow -n 1 "$kind-later" -- true &
    unread $kind job wait "$kind-later"
    expect "job wait outlasts a closed $kind" 0 $?
    wait $!
done
finish
