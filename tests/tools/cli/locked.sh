#!/bin/bash
# A log that another process holds: exit code 75, its name, and what to do instead.
. "$(dirname "$0")/../lib.sh"

lines 10 >"$tmp/lines"
expect 0 "$WALRUS" produce t "$tmp/lines"

# who only waits for more leaves the log to others, who may append what he waits for
"$WALRUS" consume --follow t >"$tmp/followed" 2>"$tmp/holder-err" &
follower=$!
until_true cmp "$tmp/followed" "$tmp/lines" || fail "consume --follow did not deliver"
echo more | expect 0 "$WALRUS" produce t
until_true grep -qx more "$tmp/followed" || fail "consume --follow does not go on"
in_turn "$WALRUS" topic rm t
wait "$follower"
[ $? = 66 ] || fail "consume --follow of a topic that was deleted"
grep -q "no topic\|deleted\|no such" "$tmp/holder-err" || fail "it said: $(cat "$tmp/holder-err")"

# a follower that peeks opens the log anew after each append, and goes on where it was
echo 1 | expect 0 "$WALRUS" produce peeked
"$WALRUS" consume --follow --peek peeked >"$tmp/peeked" 2>/dev/null &
peeker=$!
for last in 1 2 3; do
    [ $last = 1 ] || echo $last | expect 0 "$WALRUS" produce peeked
    until_true grep -qx $last "$tmp/peeked" || fail "consume --peek --follow does not show $last"
done
kill "$peeker"
wait "$peeker"
[ "$(xargs <"$tmp/peeked")" = "1 2 3" ] || fail "consume --peek --follow shows $(xargs <"$tmp/peeked")"

expect 0 "$WALRUS" produce t "$tmp/lines"
"$WALRUS" consume --exec "touch '$tmp/has'; exec sleep 1000" t 2>"$tmp/holder-err" &
holder=$!
until_true test -e "$tmp/has" || fail "no holder"

for command in "produce t" "cat t" "topic rm t" check "consume t"; do # each waits a second for the lock
    # shellcheck disable=SC2086
    expect 75 "$WALRUS" $command </dev/null
    err_has "$holder"
    err_has "start a daemon"
    [ ! -s "$tmp/out" ] || fail "$command printed data"
done
printf 't\tx\n' | expect 75 "$WALRUS" batch
err_has "$holder"
err_has "start a daemon"
expect 0 "$WALRUS" dump --topic t

kill -TERM "$holder"
wait "$holder"
[ $? = 143 ] || fail "the holder did not end by SIGTERM"
grep -q "entry 0 was given back" "$tmp/holder-err" || fail "the holder said: $(cat "$tmp/holder-err")"
expect 0 "$WALRUS" consume t
out_is "$tmp/lines"

# a command waits for a holder that is about to release the log; here the first three attempts find it locked
if command -v strace >/dev/null; then
    expect 0 env ASAN_OPTIONS=detect_leaks=0 strace -o "$tmp/calls" -e trace=flock -e inject=flock:error=EAGAIN:when=1..3 "$WALRUS" check
    [ "$(grep -c INJECTED "$tmp/calls")" = 3 ] || fail "check did not try again: $(cat "$tmp/calls")"
else
    echo "skipped: no strace, to refuse the lock for a moment" >&2
fi

# both ends of a pipeline may need the log, which each has for itself: nothing is lost between them
lines 30000 >"$tmp/many"
expect 0 "$WALRUS" produce from "$tmp/many"
"$WALRUS" consume from | "$WALRUS" produce to
[ "${PIPESTATUS[*]}" = "0 0" ] || fail "consume | produce"
expect 0 "$WALRUS" cat to
out_is "$tmp/many"
"$WALRUS" cat to | sed 's/$/!/' | "$WALRUS" produce again
[ "${PIPESTATUS[*]}" = "0 0 0" ] || fail "cat | sed | produce"
[ "$("$WALRUS" cat again | wc -l)" = 30000 ] || fail "cat | sed | produce lost something"

"$WALRUS" consume to | awk '{ print "batched\t" $0 } NR % 1000 == 0 { print "COMMIT" }' | "$WALRUS" batch
[ "${PIPESTATUS[*]}" = "0 0 0" ] || fail "consume | awk | batch"
expect 0 "$WALRUS" cat batched
out_is "$tmp/many"

# who has the log waits for this command: there is nothing to wait for
lines 3 >"$tmp/three"
expect 0 "$WALRUS" produce jobs "$tmp/three"
expect 69 "$WALRUS" consume --exec "cat | '$WALRUS' produce done" jobs
err_has "held by process"
! grep -E 'buffering the input|waiting for it' "$tmp/err" || fail "a job waited for its own worker"

# Ctrl-C ends both, and what one has passed on the other still appends
expect 0 "$WALRUS" produce endless "$tmp/many"
printf '"%s" consume --follow endless | "%s" produce caught\n' "$WALRUS" "$WALRUS" >"$tmp/both"
TMPDIR=$tmp env --default-signal=INT setsid bash "$tmp/both" 2>/dev/null &
both=$!
has_passed_some() { compgen -G "$tmp/walrus-input-*" || "$WALRUS" dump --topic caught | grep -q '^entry'; }
until_true has_passed_some || fail "nothing passes the pipeline"
kill -INT -- "-$both"
wait "$both"
until_true sh -c "[ \"\$('$WALRUS' cat caught | wc -l)\" -gt 0 ]" || fail "nothing came over"
"$WALRUS" cat caught >"$tmp/caught"
"$WALRUS" peek endless >>"$tmp/caught"
cmp "$tmp/caught" "$tmp/many" || fail "Ctrl-C lost or repeated something"

# who waits for input leaves the log to others
mkfifo "$tmp/fifo"
"$WALRUS" produce waiting <"$tmp/fifo" 2>"$tmp/waiting-err" &
waiting=$!
exec 9>"$tmp/fifo"
# hold_lock: another process has the log until $tmp/held is removed
hold_lock() {
    flock "$WALRUS_DATA_DIR/lock" sh -c 'echo >"$0"; while [ -e "$0" ]; do sleep 0.05; done' "$tmp/held" 9>&- &
    holder=$!
    until_true test -e "$tmp/held" || fail "no holder"
}
until_true "$WALRUS" topic info waiting || fail "no topic yet"
expect 0 "$WALRUS" check
hold_lock # also once it has read what it had to keep while somebody else had the log
echo kept >&9
until_true grep -q "holds the log" "$tmp/waiting-err" || fail "produce does not wait"
rm "$tmp/held"
wait "$holder"
until_true sh -c "'$WALRUS' dump --topic waiting | grep -q '^entry'" || fail "what was kept is not there"
in_turn "$WALRUS" check
echo late >&9
exec 9>&-
wait "$waiting" || fail "produce did not end well"
expect 0 "$WALRUS" cat waiting
[ "$(xargs <"$tmp/out")" = "kept late" ] || fail "what came late"

# who waits for the log with input that is nowhere else can be stopped, and leaves all of it in a file
# shellcheck disable=SC2059
stopped_while_waiting() { # COMMAND FIRST SECOND: what it left is in $tmp/out
    # shellcheck disable=SC2086
    TMPDIR=$tmp "$WALRUS" $1 <"$tmp/fifo" 2>"$tmp/waiting-err" &
    waiting=$!
    exec 9>"$tmp/fifo"
    printf "$2" >&9
    until_true sh -c "'$WALRUS' cat stopped | grep -q '${1%% *}'" || fail "$1 has appended nothing"
    hold_lock
    printf "$3" >&9
    until_true grep -q "holds the log" "$tmp/waiting-err" || fail "$1 does not wait"
    printf 'kept\n' >&9
    until_true sh -c "ls '$tmp'/walrus-input-*" || fail "$1 keeps nothing"
    until_true eval '! kill -TERM "$waiting"' || fail "$1 cannot be stopped"
    exec 9>&-
    rm "$tmp/held"
    wait "$holder"
    wait "$waiting"
    [ $? = 143 ] || fail "$1 did not end by SIGTERM"
    cat "$(sed -n 's/.*were not appended; they are in //p' "$tmp/waiting-err")" >"$tmp/out"
    rm -f "$tmp"/walrus-input-*
}
stopped_while_waiting "produce stopped" 'produce\nhalf a ' 'line\n'
out_is <(printf 'half a line\nkept\n')
stopped_while_waiting batch 'stopped\tbatch\nCOMMIT\n' 'stopped\tone\nCOMMIT\nstopped\t'
out_is <(printf 'stopped =3\none\nCOMMIT\nstopped\tkept\n')

# another key is another log
echo job | expect 0 env WALRUS_INSTANCE_KEY=one "$WALRUS" produce t
"$WALRUS" -k one consume --exec "touch '$tmp/has one'; exec sleep 1000" t &
holder=$!
until_true test -e "$tmp/has one" || fail "no holder"
expect 0 "$WALRUS" -k two topic create t
kill -9 "$holder"
wait "$holder" 2>/dev/null
in_turn "$WALRUS" -k one topic ls

# A daemon from before the last release is refused by the version in its greeting.
"$python" - "$WALRUS_DATA_DIR/control.sock" <<'PY' &
import os, socket, struct, sys
server = socket.socket(socket.AF_UNIX)
server.bind(sys.argv[1])
server.listen()
text = lambda words: struct.pack("<Q", len(words)) + words + b"\0"
while True:
    client = server.accept()[0]
    client.recv(1000)
    greeting = struct.pack("<Q", 1) + text(b"0.2.5") + struct.pack("<Q", os.getpid())
    client.send(struct.pack("<III", len(greeting), 0, 0) + greeting)
    client.close()
PY
holder=$!
until_true test -S "$WALRUS_DATA_DIR/control.sock" || fail "no old daemon"
for command in metrics stat "topic rm t"; do
    # shellcheck disable=SC2086
    expect 69 "$WALRUS" $command
    err_has "version 0.2.5, which is too old for this program; stop the daemon"
done
kill "$holder"
wait "$holder" 2>/dev/null

finish
