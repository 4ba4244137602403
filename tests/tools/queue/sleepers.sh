# Sourced by the tests of commands that sleep until a topic changes. $1 says what serves the log: daemon, server
# (through walrus://) or cluster (three nodes, with shards).
# shellcheck shell=bash source=tests/fs/lib.sh disable=SC2119,SC2034
. "$(dirname "$0")/../../fs/lib.sh"
setup
cd "$WORK" || exit 99
sleepers=()
trap '{ kill "${sleepers[@]}"; [ ! -d c ] || "$WALRUS" cluster down c; } >/dev/null 2>&1; cleanup' EXIT
kind=$1
case $kind in
daemon)
    start
    export WALRUS_DATA_DIR=$DATA
    ;;
server)
    start_server
    export WALRUS_DATA_DIR=${SOURCE[0]} WALRUS_CREDENTIAL=$WORK/credential
    ;;
cluster)
    "$WALRUS" cluster up --shards 2 c >/dev/null || { fail "no cluster"; finish; }
    export WALRUS_DATA_DIR=c/data2
    ;;
esac

# sleeper NAME ARGUMENT...: starts walrus with deep_sleep.c, and with its output in NAME.out. Its process id is $!.
sleeper() {
    ASLEEP=$WORK/$1.asleep LD_PRELOAD=$DEEP_SLEEP "$WALRUS" "${@:2}" >"$1.out" 2>"$1.said" &
    sleepers+=($!)
}
sleeps() { [ -e "$1.asleep" ]; }
has() { [ "$(xargs <"$1.out")" = "$2" ]; }
append() { echo "$2" | "$WALRUS" produce "${@:3}" "$1"; }
