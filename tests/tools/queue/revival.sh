#!/bin/bash
# Followers go on when a new daemon revives the mount, and end when it is unmounted.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
is_root || skip "needs root, to be another user"
command -v strace >/dev/null || skip "no strace"
cd "$WORK" || exit 99
chmod 755 .
cp "$WALRUS" walrus
start -o allow_other,revive_reset=0

holds() { [ "$(xargs <"$1")" = "$2" ]; }
holds_or_has_exited() { holds "$1" "$2" || process_has_exited "$3"; }
# After the keeper has started a new daemon, the mount answers again.
kill_daemon() {
    local daemon
    daemon=$(serving_process)
    kill -9 "$daemon"
    eventually has_no_thread "$daemon"
    cat mnt/.walrus/version >/dev/null
}

# The other user has no socket, and goes through the mount.
echo one | tee mnt/lines mnt/jobs mnt/input mnt/shared >/dev/null
chown 4242 mnt/shared
job='cat >>began; until [ -e go ]; do sleep 0.02; done'
./walrus -D mnt consume --follow --consistency at-least-once:1 lines >printed 2>printer.said &
printer=$!
./walrus -D mnt consume --follow --exec "$job" jobs 2>worker.said &
worker=$!
./walrus -D mnt pipe --follow input output cat 2>pipe.said &
pipe=$!
setpriv --reuid 4242 --regid 4242 --clear-groups ./walrus consume --follow --exec cat ./mnt/shared >other 2>other.said &
other=$!
eventually holds printed one
eventually holds began one
eventually holds mnt/output one
./walrus job wait ./mnt/shared
kill_daemon
eventually holds_or_has_exited began "one one" "$worker"
touch go
echo two | tee -a mnt/lines mnt/jobs mnt/input mnt/shared >/dev/null
eventually grep -q two printed
eventually holds began "one one two"
eventually holds mnt/output "one two"
eventually holds other "one two"
kill "$other"
wait "$other"
grep -q 'connected again' worker.said || fail "the worker said: $(<worker.said)"

stop
for follower in "$printer" "$worker" "$pipe"; do
    wait "$follower"
    expect "exit code after an unmount" 69 $?
done
start -o revive_reset=0

# A strict read that has not reached the daemon loses nothing, so the follower goes on.
echo one >mnt/strict
./walrus -D mnt consume --follow strict >printed 2>said &
printer=$!
eventually holds printed one
kill -STOP "$printer"
echo two >>mnt/strict
kill_daemon
kill -CONT "$printer"
eventually holds_or_has_exited printed "one two" "$printer"
expect "lines of a strict follower" "one two" "$(xargs <printed)"

# If the daemon dies while it stores the cursor, the follower says what may be lost, and ends.
kill -STOP "$printer"
echo three >>mnt/strict
strace -f -p "$(serving_process)" -o /dev/null -P "$DATA/cursors" -e trace=fdatasync -e inject=fdatasync:signal=KILL 2>tracer &
tracer=$!
eventually grep -q attached tracer
kill -CONT "$printer"
wait "$printer"
expect "exit code after a lost read" 69 $?
grep -q "entries of 'strict' may have been consumed without being printed" said || fail "the follower said: $(<said)"
wait "$tracer"
cd / || exit 99
finish
