# lib.sh - sourced by the tests of the command line. WALRUS is the binary; WALRUS_TEST_DATA a directory of real logs.
# shellcheck shell=bash

set -u
shopt -s lastpipe # so that `printf ... | expect ...` counts its failure here
: "${WALRUS:?set WALRUS to the path of the walrus binary}"

python=$(python3 -c 'import sys; print(sys.executable)') # not a wrapper that takes a third of a second
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
unset WALRUS_INSTANCE_KEY WALRUS_FSYNC WALRUS_RETENTION WALRUS_QUIET WALRUS_BACKEND WALRUS_THREADS WALRUS_DURATION
export WALRUS_DATA_DIR=$tmp/log
failures=0

fail() {
    echo "FAIL ${BASH_SOURCE[-1]##*/}:${BASH_LINENO[-2]} $*" >&2
    failures=$((failures + 1))
}

# expect CODE COMMAND...: runs it with stdout in $tmp/out and stderr in $tmp/err, and compares the exit code.
expect() {
    local wanted=$1 code=0
    shift
    "$@" >"$tmp/out" 2>"$tmp/err" || code=$?
    if [ "$code" != "$wanted" ]; then
        echo "FAIL ${BASH_SOURCE[-1]##*/}:${BASH_LINENO[-2]} exit code $code, not $wanted: $*" >&2
        head -n 3 "$tmp/err" >&2
        failures=$((failures + 1))
    fi
}

# out_is FILE: the last stdout is that file.
out_is() {
    cmp "$tmp/out" "$1" >&2 || fail "stdout differs from $1"
}

# out_has / err_has TEXT
out_has() {
    grep -qF -- "$1" "$tmp/out" || fail "stdout has no '$1': $(head -n 3 "$tmp/out")"
}
err_has() {
    grep -qF -- "$1" "$tmp/err" || fail "stderr has no '$1': $(head -n 3 "$tmp/err")"
}

# json EXPRESSION: true for the list `o` of the JSON objects, one per line, of the last stdout.
json() {
    "$python" -c '
import json, sys
o = [json.loads(line) for line in open(sys.argv[2], "rb")]
assert eval(sys.argv[1]), o[:3]
' "$1" "$tmp/out" 2>"$tmp/json" || fail "JSON: $1: $(tail -n 1 "$tmp/json")"
}

# until_true COMMAND...: waits until it succeeds. False if it does not in time.
until_true() {
    local until=$((SECONDS + ${WALRUS_TEST_PATIENCE:-90}))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$until" ] || return 1
        sleep 0.02
    done
}

# in_turn COMMAND...: as `expect 0`, beside a follower that opens the log now and then. A command waits only a second for
# the lock and then exits with 75, so this waits for the follower to release it.
in_turn() {
    local code
    until_true has_had_turn "$@"
    [ "$code" = 0 ] || fail "exit code $code, not 0: $*: $(head -n 3 "$tmp/err")"
}
has_had_turn() {
    "$@" >"$tmp/out" 2>"$tmp/err"
    code=$?
    [ "$code" != 75 ]
}

# plain COMMAND...: a log that this command creates stays uncompressed, so that a test can damage its blocks.
plain() {
    WALRUS_COMPRESS=off "$@"
}

skip() {
    [ "$failures" = 0 ] || finish
    echo "skipped: $*" >&2
    exit 77
}

# lines N: N lines of real logs (each ends with a newline), which begin anew where there are not so many, or made up ones.
lines() {
    if [ -n "${WALRUS_TEST_DATA:-}" ] && grep -q . "$WALRUS_TEST_DATA"/*.log 2>/dev/null; then
        while awk 1 "$WALRUS_TEST_DATA"/*.log 2>/dev/null; do :; done | head -n "$1"
    else
        seq 1 "$1" | sed 's/$/ a made up line of a log, long enough to look like one: GET \/index.html 200 OK/'
    fi
}

finish() {
    [ "$failures" = 0 ] || { echo "$failures failed" >&2; exit 1; }
    exit 0
}

# complement FILE OFFSET BYTES: with the complement of what is there.
complement() {
    "$python" -c '
import sys
with open(sys.argv[1], "r+b") as file:
    file.seek(int(sys.argv[2]))
    data = bytes(255 - byte for byte in file.read(int(sys.argv[3])))
    file.seek(int(sys.argv[2]))
    file.write(data)
' "$WALRUS_DATA_DIR/$1" "$2" "$3"
}
