# The functions of the rows' scripts. shell.py describes their variables.
# shellcheck shell=bash disable=SC2034,SC2153,SC2154
set -Eeu -o pipefail
PIDS=()
trap 'echo "this failed: $BASH_COMMAND" >&2' ERR
trap 'kill "${PIDS[@]}" 2>/dev/null || :; wait' EXIT

# ---- preparing

store() { walrus topic create --retention all "$1" && walrus produce --sync "$1" "$IN"; }
first() { head -n "$1" "$IN" >lines && IN=lines N=$1; }
background() { "$@" & PIDS+=($!); }

# In a virtual machine, memory that was unused costs many times as much.
warm() { cat "$IN" "$IN" >warm && rm warm; }

# $TOPICS files of $1 lines each, in the directory `many`, and then also as topics.
split_many() { mkdir many && head -n $((TOPICS * $1)) "$IN" | split -d -a 6 -l "$1" - many/t; }
store_many() {
    split_many "$1"
    walrus topic create many/*
    awk '{ print FILENAME "\t" $0 } NR % 2000 == 0 { print "COMMIT" } END { if (NR % 2000) print "COMMIT" }' many/* | walrus batch
}

# The input as `batches` of $1 lines for the topic t. Each has $BATCH_BYTES.
batches() {
    awk -v n="$1" '{ print "t\t" $0 } NR % n == 0 { print "COMMIT" }' "$IN" >batches
    BATCH_BYTES=$(head -n $(($1 + 1)) batches | wc -c)
}

# ---- working

repeat() {
    for ((COUNT = 0; COUNT < $1; COUNT++)); do "${@:2}"; done
}

# sustain LINES COMMAND...: repeats a command that handles so many lines, for the duration or until it has written 16 GiB.
sustain() {
    local until=$((${EPOCHREALTIME/./} + DURATION_US)) most=$(((16 << 30) * N / $(wc -c <"$IN")))
    COUNT=0
    while ((COUNT == 0 || (${EPOCHREALTIME/./} < until && COUNT < most))); do
        "${@:2}"
        COUNT=$((COUNT + $1))
    done
}

add_input() { cat "$IN" >>"$1"; }
say() { echo a line of some length; }
say_to() { say >>"$1"; }
say_often() { for ((i = 0; i < 1000; i++)); do say; done; }
writes() { dd if="$1" of="$2" bs="$3" oflag=append conv=notrunc status=none; }
or_none() { "$@" || [ $? = 1 ]; }
as_json() {
    awk '{ printf "{\"sequence\":%d,\"offset\":%d,\"time\":\"%s\",\"payload\":\"%s\"}\n", NR, NR * 24,
           "2026-01-01T00:00:00.000000000Z", $0 }' "$IN"
}
redis() { redis-cli -s redis.socket "$@"; }

# follow FILE COMMAND...: `pass` then appends a line to the file, and waits until the command has printed it.
follow() {
    exec 4< <(exec "${@:2}") 5>>"$1"
    PIDS+=($!)
    pass
}
pass() { echo line >&5 && read -rt 60 -u 4 && [ "$REPLY" = line ]; }

# ---- measuring and checking

holds() { walrus cat "$1" | cmp - "$2"; }
has_lines() { [ "$(wc -l)" = "$1" ]; }
is_consumed() { ! walrus peek "$@" && [ "${PIPESTATUS[0]}" = 1 ]; }
has_arrived() { [ "$(walrus cat "$1" 2>/dev/null | wc -l)" = "$2" ]; }
divide() { awk -v a="$1" -v b="$2" 'BEGIN { print a / b }'; }
disk_bytes() { du -scB1 "$@" | awk 'END { print $1 }'; }
loopback_bytes() { awk -F '[: ]+' '/ lo:/ { print $3 }' /proc/net/dev; }
cpu_ns() { cat /proc/"$1"/task/*/schedstat | awk '{ ns += $1 } END { printf "%.0f", ns }'; }
peak_kb() { awk '/^VmHWM/ { print $2 }' /proc/"$1"/status; }

# sent COMMAND...: the figure is the megabytes that pass through loopback meanwhile.
sent() {
    local before
    before=$(loopback_bytes)
    "$@"
    FIGURE=$(divide $(($(loopback_bytes) - before)) 1000000)
}
