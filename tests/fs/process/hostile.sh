#!/bin/bash
# What hostile people try: files planted in the data directory, names, another user's process, descriptors that run out;
# and what the daemon has given up before it serves them.
. "$(dirname "$0")/../lib.sh"
setup
: "${WALRUS:?set WALRUS to the path of the walrus command}"

# ---- links where the log's files should be: what they lead to stays as it is, and a symbolic one is refused
mkdir "$DATA" && chmod 700 "$DATA"
"$WALRUS" -D "$DATA" topic create t
echo one | "$WALRUS" -D "$DATA" produce t
echo "not a log" >"$WORK/victim"
for file in catalog cursors mark segment-0000000000000001; do
    for kind in -s ''; do
        rm -rf "$WORK/planted"
        cp -a "$DATA" "$WORK/planted"
        rm -f "$WORK/planted/$file"
        # shellcheck disable=SC2086 # no word when empty
        ln $kind "$WORK/victim" "$WORK/planted/$file"
        echo two | timeout "$PATIENCE" "$WALRUS" -D "$WORK/planted" produce t 2>/dev/null
        timeout "$PATIENCE" "$WALRUS" -D "$WORK/planted" check --repair >/dev/null 2>&1
        [ "$(cat "$WORK/victim")" = "not a log" ] || fail "a ${kind:-hard} link as $file: what it leads to was written"
        [ "$file" = mark ] || [ -z "$kind" ] || ! timeout "$PATIENCE" "$WALRUSFS" "$WORK/planted" "$MNT" -f 2>/dev/null || fail "mounted with a symbolic link as $file"
    done
done
for file in lock catalog.new mark.new repair-1.report control.sock; do
    rm -rf "$WORK/planted"
    cp -a "$DATA" "$WORK/planted"
    rm -f "$WORK/planted/$file"
    ln -s "$WORK/victim" "$WORK/planted/$file"
    echo two | timeout "$PATIENCE" "$WALRUS" -D "$WORK/planted" produce t 2>/dev/null
    timeout "$PATIENCE" "$WALRUS" -D "$WORK/planted" check --repair >/dev/null 2>&1
    [ "$(cat "$WORK/victim")" = "not a log" ] || fail "a link as $file: what it leads to was written"
done

# ---- a directory that everybody may write to: others could delete the log's files
chmod 777 "$DATA"
timeout "$PATIENCE" "$WALRUSFS" "$DATA" "$MNT" -f 2>"$WORK/refusal"
expect "exit code with a data directory for everybody" 77 $?
grep -q "chmod go-w '$DATA'" "$WORK/refusal" || fail "with a data directory for everybody: $(cat "$WORK/refusal")"
echo two | "$WALRUS" -D "$DATA" produce t 2>/dev/null && fail "an append in a directory for everybody"
chmod 700 "$DATA"

start
cd "$MNT" || exit 99

# ---- a copy made of hard links has the daemon's socket, but is another log
cp -al "$DATA" "$WORK/linked"
"$WALRUS" -D "$WORK/linked" topic rm t || fail "a delete in a linked copy"
expect "the topic after a delete in a linked copy" one "$("$WALRUS" -D "$DATA" cat t)"
expect "the topics of the linked copy" "" "$("$WALRUS" -D "$WORK/linked" topic ls)"
rm -r "$WORK/linked"

# ---- names: rejected, never rewritten
for name in $'new\nline' $'\t' $'\x01' '@g' "$(printf 'x%.0s' $(seq 256))"; do
    touch "$name" 2>/dev/null && fail "a topic named '$name' was made"
done
python3 - <<'PYTHON' || fail "names"
import os
for name in (b"..x\x00"[:3], b"\x7f", b"a/../../b", b"."):
    try:
        os.close(os.open(name, os.O_CREAT | os.O_WRONLY | os.O_APPEND, 0o644))
        raise SystemExit("made: %r" % name)
    except OSError:
        pass
os.close(os.open(b"\xff\xfe", os.O_CREAT | os.O_WRONLY | os.O_APPEND, 0o644))  # bytes are bytes
assert b"\xff\xfe" in os.listdir(b".")
PYTHON
[ "$(ls -A "$WORK")" = "$(ls -A "$WORK" | grep -v '^b$')" ] || fail "something was made outside of the mount"

# ---- the data directory and its socket are the owner's
expect "mode of the data directory" 700 "$(stat -c %a "$DATA")"
if is_root && command -v setpriv >/dev/null && [ -x /usr/bin/python3 ] ||
    leave_out "a second user needs root, setpriv and /usr/bin/python3"; then
    chmod 755 "$WORK"
    setpriv --reuid=65534 --regid=65534 --clear-groups -- /usr/bin/python3 - "$DATA" <<'PYTHON' || fail "another user came to the control socket"
import os, socket, sys
for path in [os.path.join(sys.argv[1], name) for name in ("control", "control.sock", "socket", "catalog")]:
    try:
        s = socket.socket(socket.AF_UNIX)
        s.connect(path)
        raise SystemExit("connected")
    except PermissionError:
        pass
PYTHON
fi

# ---- what the daemon has given up
grep -q '^sandbox=try$' .walrus/options || fail "options: $(grep sandbox .walrus/options)"
filters_here=$(awk '/^Seccomp_filters/ { print $2 }' /proc/self/status) # of a container
if is_root || leave_out "the checks of the sandbox need root"; then
    grep -q '^sandbox_in_force=capabilities' .walrus/options || fail "options: $(grep sandbox .walrus/options)"
    for thread in /proc/"$(serving_process)"/task/*; do
        [ $((0x$(awk '/^CapEff/ { print $2 }' "$thread/status") & ~2)) = 0 ] || fail "capabilities of a thread: $(grep Cap "$thread/status")"
        [ $((0x$(awk '/^CapBnd/ { print $2 }' "$thread/status") & ~2)) = 0 ] || fail "bounding set of a thread: $(grep Cap "$thread/status")"
        grep -q '^NoNewPrivs:.1' "$thread/status" || fail "no_new_privs of a thread"
        if ! grep -q 'built without libseccomp' .walrus/options || leave_out "built without libseccomp"; then
            expect "filters of a thread" "2 $((filters_here + 1))" "$(awk '/^Seccomp/ { print $2 }' "$thread/status" | xargs)"
        fi
    done
fi
cd /
stop
if is_root; then
    start -o sandbox=off
    grep -q '^sandbox_in_force=no: switched off' "$MNT/.walrus/options" || fail "sandbox=off"
    [ $((0x$(awk '/^CapEff/ { print $2 }' "/proc/$(serving_process)/status") & ~2)) != 0 ] || fail "sandbox=off gives up capabilities"
    stop
    start -o sandbox=on
    grep -qE '^sandbox_in_force=capabilities .*, (system calls|no system calls: built without libseccomp), files elsewhere$' "$MNT/.walrus/options" ||
        fail "sandbox=on: $(grep sandbox "$MNT/.walrus/options")"
    stop

    # Where the kernel refuses, as an old one does: a mount that says so, or none. (Without seccomp(2) there is prctl(2) for the filter.)
    real=$WALRUSFS
    for refused in "capset 1" "capset 38" "prctl 1" "prctl 38" "seccomp 38" "landlock_create_ruleset 38" "landlock_create_ruleset 95" "landlock_restrict_self 1"; do
        command -v cc >/dev/null || leave_out "no C compiler, to forbid system calls" || break
        # shellcheck disable=SC2086
        forbid $refused
        WALRUSFS=$WORK/forbidden
        start
        in_force=$(grep '^sandbox_in_force=' "$MNT/.walrus/options")
        echo "$refused" >>"$MNT/t" || fail "$refused: no append"
        stop
        WALRUSFS=$real
        case $refused:$in_force in
        seccomp*:*", system calls, files elsewhere" | seccomp*:*"built without libseccomp, files elsewhere") continue ;;
        capset*:"sandbox_in_force=no: cannot drop capabilities: "* | prctl*:"sandbox_in_force=no: cannot drop capabilities: "*) ;;
        landlock*:*", no files elsewhere: "*) ;;
        *) fail "$refused: $in_force" ;;
        esac
        timeout "$PATIENCE" "$WORK/forbidden" "$DATA" "$MNT" -f -o sandbox=on 2>"$WORK/message"
        expect "$refused: demanded" 69 $?
        grep -q "sandbox=on: ${in_force#*=}" "$WORK/message" || fail "$refused: $(cat "$WORK/message")"
        mountpoint -q "$MNT" && fail "$refused: mounted all the same"
    done
fi
timeout "$PATIENCE" "$WALRUSFS" "$DATA" "$MNT" -o sandbox=box 2>/dev/null
expect "sandbox=box" 64 $?

# ---- a daemon without descriptors: what it cannot do fails, and it goes on
(ulimit -n 40; exec "$WALRUSFS" "$DATA" "$MNT" -f) 2>>"$WORK/stderr" &
DAEMON=$!
eventually mountpoint -q "$MNT"
for i in $(seq 60); do
    "$WALRUS" -D "$DATA" topic ls >/dev/null 2>&1 &
done
for i in $(seq 30); do echo "with few $i" >>"$MNT/t" || fail "an append failed"; done
wait $(jobs -p | grep -v "^$DAEMON$")
expect "appends of a daemon without descriptors" 30 "$(grep -c 'with few' "$MNT/t")"
stop
"$WALRUS" -D "$DATA" check >/dev/null || fail "check"
finish
