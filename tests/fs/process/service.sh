#!/bin/bash
# The daemon as a service: what it tells systemd, where its messages go, the unit; and `walrus mount`.
. "$(dirname "$0")/../lib.sh"
setup
: "${WALRUS:?}" "${SYSTEMD_UNIT:?}"

# Type=notify: a socket of ours stands for systemd's. Each datagram is a line of the file, with its newlines as spaces.
cat >"$WORK/listen.py" <<'END'
import os, socket, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
name = sys.argv[1]
s.bind("\0" + name[1:] if name[0] == "@" else name)
with open(sys.argv[2], "w", buffering=1) as out:
    out.write("listening\n")
    while True:
        out.write(s.recv(4096).decode().replace("\n", " ") + "\n")
END
was_told() { [ "$(grep -cE -- "$2" "$WORK/told")" -ge "$1" ]; }
# told COUNT TEXT: waits until systemd has been told so many times.
told() {
    holds_in_time was_told "$@" || fail "systemd was not told '$2' $1 times: $(cat "$WORK/told")"
}
for socket in "$WORK/notify" "@walrusfs-test-$$"; do
    : >"$WORK/told"
    python3 "$WORK/listen.py" "$socket" "$WORK/told" &
    listener=$!
    told 1 listening
    export NOTIFY_SOCKET=$socket
    start -o config=none
    unset NOTIFY_SOCKET
    told 1 "^READY=1 MAINPID=$DAEMON STATUS=serving $MNT"
    tr '\0' '\n' <"/proc/$DAEMON/environ" | grep -q NOTIFY_SOCKET || fail "the test does not test"
    kill -HUP "$DAEMON"
    told 1 "^RELOADING=1 MONOTONIC_USEC=[0-9]"
    told 2 "^READY=1 MAINPID"
    told 1 "^READY=1 $" # from the keeper, which is all that a unit without NotifyAccess=all hears
    stop
    told 1 "^STOPPING=1"
    expect "the last word" "STOPPING=1" "$(tail -n1 "$WORK/told" | xargs)"
    kill $listener
    wait $listener 2>/dev/null
done
# In the background the process that answers is the child.
: >"$WORK/told"
python3 "$WORK/listen.py" "$WORK/notify2" "$WORK/told" &
listener=$!
told 1 listening
NOTIFY_SOCKET=$WORK/notify2 "$WALRUSFS" "$DATA" "$MNT" -o config=none,revive=no || fail "start in the background"
told 1 "MAINPID=$(grep -o '[0-9]*' "$DATA/lock" | head -n1) "
unmount
told 1 "^STOPPING=1"
kill $listener
wait $listener 2>/dev/null
NOTIFY_SOCKET=$WORK/nobody "$WALRUSFS" "$DATA" "$MNT" -o config=none || fail "with a notify socket that nobody has"
unmount

# Where stderr is the journal, lines begin with their priority: 5 for a word, 3 for a failure.
: >"$WORK/stderr"
JOURNAL_STREAM=$(stat -Lc %d:%i "$WORK/stderr") "$WALRUSFS" "$DATA" "$MNT" -f -o config=none 2>>"$WORK/stderr" &
DAEMON=$!
holds_in_time grep -q "^<5>serving" "$WORK/stderr" || fail "no priority: $(cat "$WORK/stderr")"
JOURNAL_STREAM=$(stat -Lc %d:%i "$WORK/stderr") "$WALRUSFS" "$DATA" "$WORK" -o config=none 2>>"$WORK/stderr"
grep -q "^<3>.*must not contain each other" "$WORK/stderr" || fail "no priority of a failure: $(cat "$WORK/stderr")"
stop
JOURNAL_STREAM=1:2 "$WALRUSFS" "$DATA" "$WORK" 2>"$WORK/message"
grep -q "^walrusfs: " "$WORK/message" || fail "a stderr that is not the journal got a priority"

# In the background, messages go to the system log. The daemon gets a /dev of its own, in which that is a socket of the test.
if is_root && unshare --mount true 2>/dev/null || leave_out "a system log needs root and a mount namespace"; then
    mkdir "$WORK/dev"
    : >"$WORK/told"
    python3 "$WORK/listen.py" "$WORK/dev/log" "$WORK/told" &
    listener=$!
    told 1 listening
    printf 'nonblock = off\n' >"$WORK/conf"
    unshare --mount --propagation private sh -c 'mount -t tmpfs none /dev && mknod /dev/fuse c 10 229 && mknod /dev/null c 1 3 &&
        ln -s "$0" /dev/log && exec "$@"' "$WORK/dev/log" "$WALRUSFS" "$DATA" "$MNT" -o "config=$WORK/conf" ||
        fail "start in the background"
    daemon=$(grep -o '[0-9]*' "$DATA/lock" | head -n1)
    echo "nonsense = 1" >"$WORK/conf"
    kill -HUP "$daemon"
    told 1 "^<27>.*walrusfs\[[0-9]*\]: $WORK/conf:1: unknown setting 'nonsense'"
    kill "$daemon"
    eventually process_has_exited "$daemon"
    kill $listener
    wait $listener 2>/dev/null
fi

# With what the unit takes away, root can still mount, serve and unmount. service_unit.sh shows the unit to systemd's tools.
grep -q "^Type=notify" "$SYSTEMD_UNIT" || fail "no unit"
grep -q '^ExecReload=.*-HUP' "$SYSTEMD_UNIT" || fail "nothing to reload by"
# It starts again after a crash while somebody has a topic open, so that the dead mount stays where it is.
unit_commands() { # KEY: of the unit, for our directories
    sed -n "s/^$1=//p" "$SYSTEMD_UNIT" | sed "s|/var/lib/walrus/%i|$DATA|g; s|/srv/walrus/%i|$MNT|g; s|/srv/walrus|$WORK|g"
}
run_unit() { # KEY: each of its commands has to work, unless the unit has a dash before it
    local command
    while IFS= read -r command; do
        bash -c "${command#-+}" 2>"$WORK/message" || [[ $command == -* ]] || fail "$1=$command: $(cat "$WORK/message")"
    done < <(unit_commands "$1")
}
start_unit() {
    run_unit ExecStartPre
    WALRUSFS_OPTIONS='-o config=none' WALRUSFS=$WORK/start start
}
printf '#!/bin/sh\nexec %s\n' "$(unit_commands ExecStart | sed "s|^[^ ]*|$WALRUSFS|")" >"$WORK/start"
chmod 755 "$WORK/start"
start_unit
exec 7>>"$MNT/access"
kill -9 "$(grep -o '[0-9]*' "$DATA/lock" | head -n1)"
echo one >&7 || fail "the unit does not revive its daemon"
crash
is_dead() { ! stat -f "$MNT"; }
eventually is_dead
run_unit ExecStop
ls "$MNT" >/dev/null 2>&1 && fail "the test does not test: no dead mount is there"
start_unit
echo two >>"$MNT/access"
expect "after a crash" "one two" "$(xargs <"$MNT/access")"
exec 7>&-
stop
if is_root && command -v setpriv >/dev/null || leave_out "the capabilities of the unit need root and setpriv"; then
    allowed=$(sed -n 's/^CapabilityBoundingSet=//p' "$SYSTEMD_UNIT" | tr 'A-Z' 'a-z' | sed 's/cap_/+/g; s/ /,/g')
    chown -R 65534 "$DATA" # not root's own
    limited=(setpriv --no-new-privs --bounding-set "-all,$allowed")
    "${limited[@]}" "$WALRUSFS" "$DATA" "$MNT" -o config=none || fail "start with the capabilities of the unit"
    grep -q '^sandbox_in_force=capabilities .*, files elsewhere$' "$MNT/.walrus/options" ||
        fail "with the capabilities of the unit: $(grep sandbox_in "$MNT/.walrus/options")"
    echo limited >>"$MNT/limited" && chown 1:1 "$MNT/limited" || fail "append and chown with those capabilities"
    "${limited[@]}" fusermount3 -u "$MNT" || fail "unmount with those capabilities"
fi

# walrus mount and umount.
PATH=$(dirname "$WALRUSFS"):$PATH
"$WALRUS" -D "$DATA" -k inst mount -o config=none,sync=each "$MNT" || fail "walrus mount"
echo one >>"$MNT/t"
expect "through the instance that was mounted" one "$("$WALRUS" -D "$DATA" -k inst cat t)"
# A process that has ended may still be there for whoever is to ask for its exit code.
lives() {
    local stat
    { stat=$(<"/proc/$1/stat"); } 2>/dev/null && [[ ${stat##*) } != Z* ]]
}
# When it returns, the daemon has ended: it is stopped meanwhile, so that it cannot have by chance.
daemon=$(grep -o '[0-9]*' "$DATA/inst/lock" | head -n1)
mkdir "$WORK/bin"
printf '#!/bin/sh\nkill -STOP %s\nexec %s "$@"\n' "$daemon" "$(command -v fusermount3)" >"$WORK/bin/fusermount3"
chmod 755 "$WORK/bin/fusermount3"
PATH=$WORK/bin:$PATH "$WALRUS" umount "$MNT" 2>"$WORK/message" &
unmounting=$!
not_listed() { ! grep -q " $MNT " /proc/self/mountinfo; }
holds_in_time not_listed || fail "walrus umount left it mounted"
# It says what it waits for.
holds_in_time grep -q "kill -CONT $daemon" "$WORK/message" || fail "walrus umount says nothing of a daemon that is stopped: $(cat "$WORK/message")"
kill -0 $unmounting 2>/dev/null || fail "walrus umount did not wait for the daemon"
kill -CONT "$daemon"
wait $unmounting || fail "walrus umount"
lives "$daemon" && fail "walrus umount returned before the daemon had ended"
"$WALRUS" umount "$MNT" 2>/dev/null
expect "exit code of walrus umount of nothing" 69 $?
# By a link, also when the daemon is gone.
ln -s "$MNT" "$WORK/link"
for end in true 'kill -9 $(grep -o "[0-9]*" "$DATA/lock" | head -n1)'; do
    "$WALRUS" -D "$DATA" mount -o config=none "$WORK/link" || fail "walrus mount of a link"
    eval "$end"
    "$WALRUS" umount "$WORK/link" || fail "walrus umount of a link"
    mountpoint -q "$MNT" && fail "walrus umount of a link left it mounted"
done
# One that answers nothing, while somebody uses the mount: --force ends both, and what was written is there.
"$WALRUS" -D "$DATA" -k inst mount -o config=none,retention=all "$MNT" || fail "walrus mount"
echo two >>"$MNT/t"
daemon=$(grep -o '[0-9]*' "$DATA/inst/lock" | head -n1)
cat "$MNT/.consume/t" >/dev/null 2>&1 &
reader=$!
eventually waits_in_open_file $reader
freeze "$daemon"
timeout "$PATIENCE" "$WALRUS" umount --force "$MNT" 2>"$WORK/message" || fail "walrus umount --force: $(cat "$WORK/message")"
wait $reader && fail "a reader of a mount that was taken away by force ended well"
mountpoint -q "$MNT" && fail "walrus umount --force left it mounted"
grep -q "does not answer" "$WORK/message" || fail "walrus umount --force: $(cat "$WORK/message")"
lives "$daemon" && fail "the daemon outlived walrus umount --force"
expect "after --force" "one two" "$("$WALRUS" -D "$DATA" -k inst cat t | xargs)"
# A mount in use is refused and not waited for, nor is one that is taken away lazily.
"$WALRUS" -D "$DATA" mount -o config=none "$MNT" || fail "walrus mount"
exec 5>>"$MNT/t"
"$WALRUS" umount "$MNT" 2>"$WORK/message"
expect "exit code of walrus umount of a mount in use" 69 $?
grep -q "in use by process.* $$ (.*--lazy" "$WORK/message" || fail "walrus umount does not say what to do: $(cat "$WORK/message")"
"$WALRUS" umount -z "$MNT" || fail "walrus umount -z"
mountpoint -q "$MNT" && fail "walrus umount -z left it mounted"
daemon=$(grep -o '[0-9]*' "$DATA/lock" | head -n1)
lives "$daemon" || fail "the daemon went from under who has a file open"
echo two >&5 || fail "append after walrus umount -z"
exec 5>&-
has_ended() { ! lives "$1"; }
eventually has_ended "$daemon"
"$WALRUS" -D "$DATA" mount "$WORK/nosuch" 2>/dev/null
expect "exit code of walrus mount" 66 $?
"$WALRUS" mount 2>/dev/null
expect "walrus mount without a mount point" 64 $?
finish
