#!/bin/bash
# -o ro: nothing that is asked for changes the log, neither what the kernel refuses nor what it takes for reading.
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
export WALRUS_RETENTION=all
setup
start
seq 5 >"$MNT/t"
mkdir "$MNT/.drain/@billing"
expect "consumed before" 1 "$(head -n1 "$MNT/.drain/t")"
stop

# cursors: where each group stands, from the files alone.
cursors() { "$WALRUS" -D "$DATA" dump | grep '^cursor' | sed 's/ time=[^ ]*//'; }
cursors >"$WORK/before"
start -o ro
cd "$MNT" || exit 99
for name in .drain .consume; do
    refused "Read-only file system" cat "$name/t"
    refused "Read-only file system" cat "$name/@billing/t"
    refused "Read-only file system" mkdir "$name/@new"
done
refused "Read-only file system" rmdir .drain/@billing
refused "Read-only file system" bash -c 'exec 5<>.consume/t'
for name in .cursor/t .config/t .batch t new; do
    refused "Read-only file system" bash -c "echo end >>$name"
done
refused "Read-only file system" fallocate -p -o 0 -l 2 t
refused "Read-only file system" chmod 600 t
grep -q ' EROFS .*-o ro' .walrus/errors || fail "no reason: $(cat .walrus/errors)"
grep -qx 'ro=yes' .walrus/options || fail "options: $(grep '^ro' .walrus/options)"

# Reading goes on, also through an open that would consume elsewhere.
expect "read" "1 2 3 4 5" "$(xargs <t)"
expect "O_NONBLOCK" "1 2 3 4 5" "$(dd if=t iflag=nonblock status=none | xargs)"
expect "and again" "1 2 3 4 5" "$(dd if=t iflag=nonblock status=none | xargs)"
expect ".peek" "2 3 4 5" "$(xargs <.peek/t)"
expect ".cursor" 1 "$(cat .cursor/t)"
cat .follow/t >"$WORK/followed" 2>&1 &
blocked $!
kill $!
wait $!
expect ".follow" "" "$(cat "$WORK/followed")"

# The control socket.
ro() { # what `walrus ARGUMENT...` says, and with which code it ends
    local message code
    message=$("$WALRUS" -D "$DATA" "$@" 2>&1 </dev/null)
    code=$?
    expect "exit code of walrus $*" 77 "$code"
    [[ $message == *"read-only (walrusfs -o ro)"* ]] || fail "walrus $*: $message"
}
message=$(echo x | "$WALRUS" -D "$DATA" produce t 2>&1) && fail "produce worked"
[[ $message == *"read-only (walrusfs -o ro)"* ]] || fail "produce: $message"
ro topic create new
ro topic rm t
ro topic config t --sync each
ro trim t 3
ro group create new
ro group rm billing
ro group config billing --consistency at-least-once:5
ro consume t
ro consume --ack=manual t
ro consume -g billing -n 1 t
ro cursor set t end
ro cursor rm t
expect "walrus cat" "1 2 3 4 5" "$("$WALRUS" -D "$DATA" cat t | xargs)"
expect "walrus peek" 2 "$("$WALRUS" -D "$DATA" peek -n 1 t)"
expect "walrus cursor get" 1 "$("$WALRUS" -D "$DATA" cursor get t)"
cd / && stop
cursors >"$WORK/after"
same "the cursors" "$WORK/before" "$WORK/after"

# Without it all is as it was; the last word counts.
start -o ro,rw
expect "consumed after" 2 "$(head -n1 "$MNT/.drain/t")"

# Made read-only and writable while it is mounted: the daemon follows what the kernel was told, a moment later.
if has_root; then
    follows() { eventually grep -qx "ro=$1" "$MNT/.walrus/options"; }
    exec 5>>"$MNT/t"
    refused "files are open there for writing" "$WALRUSFS" "$DATA" "$MNT" -o remount,ro
    exec 5>&-
    settled # the daemon hears of the last close some time after it
    "$WALRUSFS" "$DATA" "$MNT" -o remount,ro || fail "remount,ro"
    follows yes
    refused "Read-only file system" bash -c "echo x >>'$MNT/t'"
    refused "Read-only file system" cat "$MNT/.drain/t"
    ro consume t
    "$WALRUSFS" "$DATA" "$MNT" -o remount,rw || fail "remount,rw"
    follows no
    expect "consumed after both" 3 "$(head -n1 "$MNT/.drain/t")"
    expect "by the socket" 4 "$("$WALRUS" -D "$DATA" consume -n1 t)"
    echo x >>"$MNT/t" || fail "append after remount,rw"
fi
refused "no log is mounted there" "$WALRUSFS" "$DATA" "$WORK" -o remount

# A log that was killed, on a file system that takes no write: a snapshot.
if has_root; then
    crash
    mount -o bind,ro "$DATA" "$DATA" || fail "no read-only view of the log"
    refused "use -o ro to read the log" "$WALRUSFS" "$DATA" "$MNT"
    start -o ro
    expect "a snapshot" "1 2 3 4 5 x" "$(xargs <"$MNT/t")"
    expect ".peek of a snapshot" "5 x" "$(xargs <"$MNT/.peek/t")"
    "$WALRUSFS" "$DATA" "$MNT" -o remount,rw
    refused "Read-only file system" bash -c "echo y >>'$MNT/t'"
    refused "Read-only file system" bash -c "printf 'half a line' >>'$MNT/t'"
    expect "O_NONBLOCK only reads" "1 2 3 4 5 x" "$(dd if="$MNT/t" iflag=nonblock status=none | xargs)"
    follows yes
    refused "Read-only file system" cat "$MNT/.drain/t"
    stop
    umount -l "$DATA"
fi
finish
