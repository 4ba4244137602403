#!/bin/bash
# produce outlives a crash of the daemon with each line once, and never changes its input in silence.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317 # conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
command -v strace >/dev/null || skip "no strace"
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start -o revive_reset=0

# crash_at CALL TOPIC ARGUMENT...: kills the daemon in an append of produce, at the 20th such system call of one thread.
# Equal lines follow each other, so that an earlier append cannot pass for the one in doubt.
crash_at() {
    local call=$1 topic=$2 daemon tracer
    shift 2
    daemon=$(serving_process)
    strace -f -p "$daemon" -o /dev/null -e "trace=$call" -e "inject=$call:signal=KILL:when=20" 2>tracer &
    tracer=$!
    eventually grep -q attached tracer
    "$WALRUS" produce --each --sync=each "$topic" "$@" 2>said <lines || fail "produce at $call: $(<said)"
    eventually process_has_exited "$daemon" || kill "$tracer"
    wait "$tracer"
    expect "lines after a crash at $call" "$(sort lines | uniq -c)" "$("$WALRUS" cat "$topic" | sort | uniq -c)"
}

seq 20 | sed 'p;p;p' >lines
crash_at fdatasync stored
grep -q "the topic has that append" said || fail "the append was not found: $(<said)"
same "order" lines mnt/stored
crash_at pwritev,pwrite64,pwritev2 lost lines
same "order" lines mnt/lost
"$WALRUS" topic create parts --partitions 2 >/dev/null
crash_at fdatasync parts

# exits CODE MESSAGE TOPIC [ARGUMENT...]
exits() {
    local code=$1 message=$2
    shift 2
    "$WALRUS" produce "$@" 2>said
    expect "exit code for $1" "$code" $?
    [[ $(<said) == *"$message"* ]] || fail "$1: wanted '$message', got '$(<said)'"
}

exits 65 "the line: job-" half < <(yes job-1 | head -c 4096)
expect "lines of a writer that has died" job-1 "$(uniq mnt/half)"
exits 0 "" whole < <(printf 'one\ntwo')
expect "a last line without its newline" "one two" "$(xargs <mnt/whole)"
exits 65 "cannot split gzip data" packed < <(gzip <lines)
exits 65 "cannot split UTF-16 data" packed < <(printf '\377\376a\0\n\0')
expect "bytes of refused files" 0 "$(wc -c <mnt/packed)"
exits 65 "so one was added" wide < <(printf 'a\0\n\0')
exits 0 "" zeros -0 < <(printf 'a\0b')

# A refused file leaves no topic of lines behind, which would add a newline to the file if the user takes the advice.
gzip -k lines
exits 65 "lines.gz: cannot split gzip data" archive lines lines.gz
exits 0 "" --whole-file archive lines.gz
cmp lines.gz mnt/archive || fail "the second attempt has not stored the file as it is"
exits 0 "" drained mnt/.drain/whole
expect "lines of a file that can be read only once" "one two" "$(xargs <mnt/drained)"

# Commands often share a file for their messages, where the pieces of a line would mix with those of others.
ASAN_OPTIONS=detect_leaks=0 strace -f -e trace=write -o writes "$WALRUS" produce archive missing 2>/dev/null
expect "writes for one message" 1 "$(grep -c 'write(2,' writes)"
cd / || exit 99
finish
