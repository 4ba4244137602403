#!/bin/bash
# A worker that loses its daemon kills its job, so that the job never runs twice at once.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2119,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start
job='trap "" TERM; exec flock -n busy sh -c "echo \$WALRUS_ENTRY_SEQUENCE >>began; until [ -e go ]; do sleep 0.02; done"'
runs() { [ "$(wc -l <began)" = "$1" ]; }

# The job is gone before the next daemon starts, and the worker goes on with that daemon.
echo invoice >>"$MNT/jobs"
"$WALRUS" consume --follow --served -n 1 --kill-after 1h --exec "$job" jobs 2>said &
worker=$!
eventually runs 1
crash
eventually flock -n busy true
start -o transport=plain
eventually runs 2
"$WALRUS" restart "$MNT" >/dev/null 2>&1 || fail "restart"
touch go
wait "$worker"
expect "exit code after a crash and a restart" 0 $?
expect "runs" "0 0" "$(xargs <began)"
grep -q 'the job was killed' said || fail "the worker said: $(cat said)"
rm go began
stop
start

# Without --follow the worker exits. It does not sit out a pause before a retry either.
echo invoice >>"$MNT/jobs"
echo invoice >>"$MNT/failing"
"$WALRUS" consume --exec "$job" jobs 2>/dev/null &
worker=$!
"$WALRUS" consume --exec false --retries 1 --backoff 1h failing 2>said &
pausing=$!
eventually runs 1
eventually grep -q 'retry 1' said
crash
wait "$worker"
expect "exit code" 69 $?
flock -n busy true || fail "the job outlived its worker"
wait "$pausing"
expect "exit code in a pause" 69 $?
start
expect "the entries stay" "invoice invoice" "$(cat "$MNT/.peek/jobs" "$MNT/.peek/failing" | xargs)"
finish
