#!/bin/bash
# Starting, refusing to start, ending.
. "$(dirname "$0")/../lib.sh"
setup

# refused CODE MESSAGE ARGUMENT...: walrusfs ends with the code and one line that holds the message.
refused() {
    local code=$1 wanted=$2 message got
    shift 2
    message=$("$WALRUSFS" "$@" 2>&1 >/dev/null)
    got=$?
    expect "exit code of walrusfs $*" "$code" "$got"
    [[ $message == *"$wanted"* ]] || fail "walrusfs $*: wanted '$wanted', got '$message'"
    expect "lines of the message of walrusfs $*" 1 "$(wc -l <<<"$message")"
}

not_mounted() { ! mountpoint -q "$MNT"; }
not_listed() { ! grep -q " $MNT " /proc/self/mountinfo; }

# Starts while the killed daemon is still on its way out, which takes it longer with io_uring.
restart_at_once() {
    local i
    for ((i = 0; i < 5; i++)); do
        kill -9 "$(grep -o '[0-9]*' "$DATA/lock" | head -n 1)"
        "$WALRUSFS" "$DATA" "$MNT" -o revive=no 2>"$WORK/message" || fail "start right after kill -9: $(cat "$WORK/message")"
    done
}

# With auto_unmount, and root's daemon, the dead mount goes by itself.
goes_by_itself() {
    unmount
    "$WALRUSFS" "$DATA" "$MNT" -o auto_unmount,revive=no || fail "start with auto_unmount"
    kill -9 "$(grep -o '[0-9]*' "$DATA/lock" | head -n 1)"
    eventually not_listed
    "$WALRUSFS" "$DATA" "$MNT" -o revive=no || fail "start after auto_unmount"
}

if is_uring_twin; then
    with_uring "$WALRUSFS" "$DATA" "$MNT" -o transport=uring || fail "start through io_uring"
    echo before >>"$MNT/topic"
    with_uring restart_at_once
    for _ in {1..10}; do # its rings end one by one, and the mount may be asked in between
        with_uring goes_by_itself
    done
    expect "after the crashes" before "$(cat "$MNT/topic")"
    "${WALRUS:?}" umount "$MNT" || fail "umount"
    finish
fi

: >"$WORK/file"
mkdir "$WORK/other"
refused 64 "no mount point"
refused 64 "too many arguments" a b c
refused 66 "No such file or directory" "$DATA" "$WORK/nosuch"
refused 66 "not a directory" "$DATA" "$WORK/file"
refused 66 "data directory" "$WORK/file" "$MNT"
refused 73 "data directory" "$WORK/no/such" "$MNT"
refused 64 "must not contain each other" "$MNT" "$MNT"
refused 64 "must not contain each other" "$MNT/data" "$MNT"
rmdir "$MNT/data"
refused 64 "-o sync: " "$DATA" "$MNT" -o sync=sometimes
refused 64 "-o consistency: " "$DATA" "$MNT" -o consistency=loose
refused 64 "-o backend: invalid value 'tape' (expected fd or mmap)" "$DATA" "$MNT" -o backend=tape
refused 64 "-o nonblock: invalid value 'maybe' (expected consume, peek or off)" "$DATA" "$MNT" -o nonblock=maybe
refused 64 "-o batch_bytes: " "$DATA" "$MNT" -o batch_bytes=-1
refused 64 "-o batch_bytes: invalid value '11G' (expected a size from 1 to 10G)" "$DATA" "$MNT" -o batch_bytes=11G
refused 64 "-o topics_max: " "$DATA" "$MNT" -o topics_max=many
refused 64 "-o topic_bytes_max: " "$DATA" "$MNT" -o topic_bytes_max=1X
refused 64 "-o free_bytes_min: " "$DATA" "$MNT" -o free_bytes_min=-1
refused 64 "nonsense' (see walrusfs --help)" "$DATA" "$MNT" -o nonsense
mkdir "$WORK/home"
echo mine >"$WORK/home/thesis.txt"
refused 64 "('thesis.txt'); give a new log a directory of its own" "$WORK/home" "$MNT"
expect "what a refused start leaves" thesis.txt "$(ls -A "$WORK/home")"
refused 64 "unknown option 'snyc'" "$DATA" "$MNT" -o snyc=each
refused 64 "" "$DATA" "$MNT" -o key=../up
# Without /dev/fuse, and without the right to use it: in a mount namespace of our own, so that nobody else is without.
if is_root && command -v setpriv >/dev/null && unshare -m true 2>/dev/null ||
    leave_out "a start without /dev/fuse needs root, setpriv and a mount namespace"; then
    chmod 755 "$WORK" && mkdir "$WORK/theirs" "$WORK/bin" && cp "$WALRUSFS" "$WORK/bin" && chown 65534 "$WORK/theirs" "$MNT"
    in_private() { # CODE MESSAGE COMMANDS
        local message code
        message=$(unshare -m --propagation private bash -c "$3" 2>&1 >/dev/null)
        code=$?
        expect "exit code where $2" "$1" "$code"
        [[ $message == *"$2"* ]] || fail "wanted '$2', got '$message'"
    }
    in_private 69 "modprobe fuse" "mount -t tmpfs none /dev && '$WORK/bin/walrusfs' '$WORK/theirs' '$MNT'"
    in_private 77 "mounting needs read and write access" "mount -t tmpfs none /dev && mknod -m 600 /dev/fuse c 10 229 &&
        setpriv --reuid 65534 --regid 65534 --clear-groups '$WORK/bin/walrusfs' '$WORK/theirs' '$MNT'"
    chown 0 "$MNT" "$WORK/theirs"
    in_private 69 "--cap-add SYS_ADMIN" "setpriv --bounding-set -sys_admin --inh-caps -sys_admin '$WORK/bin/walrusfs' '$WORK/theirs' '$MNT'"
    in_private 1 "" "mount --bind /dev/null $(command -v fusermount3) &&
        setpriv --bounding-set -sys_admin --inh-caps -sys_admin '$WORK/bin/walrusfs' '$WORK/theirs' '$MNT' 2>&1 | grep fusermount3"
fi
"$WALRUSFS" --help | grep -q '^usage: walrusfs' || fail "--help"
"$WALRUSFS" --help | grep -q '^    -o ro  ' || fail "--help without ro"
"$WALRUSFS" --help | grep -A1 'auto_unmount' | grep -q 'only if root' || fail "--help promises too much of auto_unmount"
"$WALRUSFS" --version | grep -q '^walrusfs [0-9]' || fail "--version"

# In the background: when the command returns, the mount answers.
"$WALRUSFS" "$DATA" "$MNT" || fail "start in the background"
echo one >"$MNT/topic" || fail "the first append"
expect "data directory" 700 "$(stat -c %a "$DATA")"
refused 75 "$DATA" "$DATA" "$WORK/other"
refused 69 "the log in $DATA is mounted there; unmount it first: walrus umount $MNT" "$WORK/other" "$MNT"
expect "mounts on one place" 1 "$(grep -c " $MNT " /proc/self/mountinfo)"
mkdir "$WORK/full" && echo line >"$WORK/full/was there"
refused 69 "the mount would hide 'was there'" "$WORK/other" "$WORK/full"
mkdir -p "$WORK"/full/{logs/web,lost+found,.git} && mv "$WORK/full/was there" "$WORK/full/logs/web/access"
refused 69 "would hide 'logs/web/access'" "$WORK/other" "$WORK/full"
: >"$WORK/full/logs/web/access" && echo '*' | tee "$WORK"/full/{.gitignore,.git/HEAD,lost+found/17} >/dev/null
"$WALRUSFS" "$WORK/other" "$WORK/full" || fail "a mount point that holds no data"
MNT=$WORK/full unmount
cd "$MNT" && fusermount3 -u "$MNT" 2>/dev/null && fail "unmounted while in use"
cd "$WORK" && unmount || fail "fusermount3 -u"

# Started without stdin, stdout and stderr, as a script may that wants nobody to wait for it.
without_standard() {
    timeout "$PATIENCE" "$WALRUSFS" "$WORK/other" "$WORK/full" <&- >&- 2>&- || return 1
    echo one >"$WORK/full/topic"
    MNT=$WORK/full unmount
}
without_standard || fail "a start with closed standard descriptors"
daemon=$(grep -o '[0-9]*' "$WORK/other/lock" | head -n 1)
ended() { ! kill -0 "$daemon"; }
eventually ended

# Started by a program that ignores the end of its children, and blocks signals, which all that it starts inherits.
by_server() {
    python3 -c 'import os, signal, sys
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
os.execv(sys.argv[1], sys.argv[1:])' "$WALRUSFS" "$@"
}
by_server "$WORK/other" "$WORK/full" 2>"$WORK/message" || fail "a start by a server: $(cat "$WORK/message")"
by_server "$WORK/other" "$MNT" 2>/dev/null
expect "exit code of a failure, by a server" 75 $?
daemon=$(grep -o '[0-9]*' "$WORK/other/lock" | head -n 1)
kill "$daemon"
eventually ended

# At once again, while the first may still be closing. Relative paths; a directory of one's own for an instance.
(cd "$WORK" && "$WALRUSFS" data mnt) || fail "start again"
expect "still there" one "$(cat "$MNT/topic")"
unmount
eventually not_mounted
"$WALRUSFS" "$DATA" "$MNT" -o key=tenant || fail "-o key"
[ -e "$MNT/topic" ] && fail "instances share a topic"
unmount
WALRUS_DATA_DIR=$DATA "$WALRUSFS" "$MNT" || fail "DATADIR from the environment"
expect "the same log" one "$(cat "$MNT/topic")"
unmount

# Signals end it cleanly: held lines are appended, the mount is gone, the exit code is 0.
for signal in TERM INT; do
    start
    python3 -c "
import os, sys, time
f = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND | os.O_CREAT)
os.write(f, b'held by $signal')
open(sys.argv[2], 'w').close()
time.sleep(60)" "$MNT/topic" "$WORK/written.$signal" &
    writer=$!
    eventually test -e "$WORK/written.$signal"
    kill -$signal $DAEMON
    wait $DAEMON
    expect "exit code after SIG$signal" 0 $?
    DAEMON=
    not_mounted || fail "still mounted after SIG$signal"
    kill $writer
    wait $writer 2>/dev/null
    start
    expect "held at SIG$signal" "held by $signal" "$(tail -n1 "$MNT/topic")"
    stop
done

# However it ends, the log is clean: the next opening reads no block.
: "${WALRUS:?}"
walked() { WALRUS_DATA_DIR=$DATA "$WALRUS" stat --json | python3 -c 'import json, sys
print(json.loads(sys.stdin.readline())["recovery_walked_bytes"])'; }
for end in TERM umount crash; do
    start
    seq 1000 >>"$MNT/clean"
    case $end in
    TERM)
        kill -TERM $DAEMON
        wait $DAEMON
        DAEMON=
        ;;
    umount) stop ;;
    crash) # the figure is one that can be something else
        crash
        fusermount3 -u -z "$MNT"
        [ "$(walked)" -gt 0 ] || fail "a killed daemon left a clean log"
        continue
        ;;
    esac
    expect "bytes read by the opening after $end" 0 "$(walked)"
done

# A lazy unmount serves what is open until it is closed.
start
exec 7>>"$MNT/topic"
exec 8<"$MNT/topic"
fusermount3 -u -z "$MNT" || fail "lazy unmount"
echo lazy >&7 || fail "append after a lazy unmount"
expect "read after a lazy unmount" lazy "$(tail -n1 <&8)"
exec 7>&- 8<&-
wait $DAEMON
expect "exit code after a lazy unmount" 0 $?
DAEMON=

# A dead mount of ours is taken away; what was acknowledged is there.
start
echo before >>"$MNT/topic"
crash
ls "$MNT" 2>/dev/null && fail "the mount outlived its daemon"
"$WALRUSFS" "$DATA" "$MNT" -o revive=no 2>"$WORK/message" || fail "start on a dead mount"
grep -q "replaced the mount" "$WORK/message" || fail "said nothing of the dead mount"
expect "after the crash" "lazy before" "$(tail -n2 "$MNT/topic" | xargs)"

# Also right after the kill.
restart_at_once
expect "after more crashes" "lazy before" "$(tail -n2 "$MNT/topic" | xargs)"

if is_root || leave_out "auto_unmount needs root"; then
    goes_by_itself
fi

# Started while the one before it is ending: that does not answer any more, and its end is no answer either.
daemon=$(grep -o '[0-9]*' "$DATA/lock" | head -n 1)
freeze "$daemon"
"$WALRUSFS" "$DATA" "$MNT" 2>"$WORK/message" &
next=$!
asks_the_mount() { # the new daemon itself, or the child that it starts for this
    local pid
    for pid in $next $(pgrep -P $next); do
        grep -q request_wait "/proc/$pid/wchan" && return
    done
    return 1
}
eventually asks_the_mount
kill -9 "$daemon"
wait $next || fail "start beside a daemon that ends: $(cat "$WORK/message")"
expect "after it" "lazy before" "$(tail -n2 "$MNT/topic" | xargs)"

# And right after the one before was told to end, as scripts do that restart it.
for ((i = 0; i < 5; i++)); do
    kill "$(grep -o '[0-9]*' "$DATA/lock" | head -n 1)"
    "$WALRUSFS" "$DATA" "$MNT" -o revive=no 2>"$WORK/message" || fail "start right after kill: $(cat "$WORK/message")"
done
expect "after restarts" "lazy before" "$(tail -n2 "$MNT/topic" | xargs)"

# Nobody gets into the directory below while the dead mount is replaced: what is acknowledged is in the log.
if is_root && chattr +i "$WORK" 2>/dev/null && chattr -i "$WORK" || leave_out "the guard needs root and chattr +i"; then
    acknowledged() { cat "$WORK"/acknowledged.* 2>/dev/null | wc -l; }
    has_acknowledged() { [ "$(acknowledged)" -ge "$1" ]; }
    writers_go_on() { eventually has_acknowledged $(($(acknowledged) + 100)); }
    writers=()
    for writer in 1 2 3 4; do
        (
            number=0
            while [ ! -e "$WORK/enough" ]; do
                { echo "$writer $number" >>"$MNT/appended" && echo "$writer $number" >>"$WORK/acknowledged.$writer"; } 2>/dev/null
                number=$((number + 1))
            done
        ) &
        writers+=($!)
    done
    for _ in 1 2 3; do
        writers_go_on
        kill -9 "$(grep -o '[0-9]*' "$DATA/lock" | head -n 1)"
        "$WALRUSFS" "$DATA" "$MNT" -o revive=no 2>/dev/null || fail "restart under writers"
    done
    writers_go_on
    : >"$WORK/enough"
    wait "${writers[@]}"
    sort "$WORK"/acknowledged.* >"$WORK/wanted"
    sort "$MNT/appended" | comm -23 "$WORK/wanted" - >"$WORK/missing"
    expect "acknowledged while the daemon was replaced, and not in the log" 0 "$(wc -l <"$WORK/missing")"
fi
unmount
expect "what lies below the mount" "" "$(ls "$MNT")"
mkdir "$MNT/still-writable" || fail "the guard was left behind"
rmdir "$MNT/still-writable"

# What a guard leaves that is killed with its daemon goes at the next start. What somebody else made immutable stays so.
if is_root && setfattr -n trusted.walrusfs.guarded "$MNT" 2>/dev/null && chattr +i "$MNT" 2>/dev/null ||
    leave_out "the remains of a guard need root, setfattr and chattr +i"; then
    start
    stop
    mkdir "$MNT/writable-again" || fail "what a killed guard left is still there"
    rmdir "$MNT/writable-again"
    chattr +i "$MNT"
    start
    stop
    mkdir "$MNT/not-ours" 2>/dev/null && fail "chattr +i of somebody else was taken back"
    chattr -i "$MNT"
fi
finish
