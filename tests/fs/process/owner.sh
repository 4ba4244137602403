#!/bin/bash
# Root uses the log of somebody else, by the command line and by a mount: its owner can go on with it, also beside the mount.
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" -eq 0 ] || skip "needs root, to be two users"
command -v setpriv >/dev/null || skip "no setpriv"
: "${WALRUS:?set WALRUS to the path of the walrus command}"
setup
chmod 755 "$WORK"
mkdir "$WORK/home" "$WORK/bin"
cp "$WALRUS" "$WORK/bin/walrus" # where the build lies may be closed to others
chown 4242:4343 "$WORK/home"
DATA=$WORK/home/log

owner() { setpriv --reuid=4242 --regid=4343 --clear-groups "$WORK/bin/walrus" -D "$DATA" "$@"; }
all_is_the_owners() {
    local others
    others=$(find "$DATA" ! \( -user 4242 -group 4343 \) -printf '%P (%u) ')
    [ -z "$others" ] || fail "$1: belongs to others: $others"
}

# Where only others may write, nothing is said of a directory that there is not.
message=$(setpriv --reuid=4244 --regid=4343 --clear-groups "$WORK/bin/walrus" -D "$DATA" produce t </dev/null 2>&1)
expect "exit code of who may make no log there" 77 $?
[[ $message == *"you cannot create the log there"* ]] || fail "where no log can be made: $message"
owner group create g || fail "the owner cannot make a log"

# ---- the command line: segment files, the mark, cursors, what is acknowledged out of turn, repairs
seq 5 | "$WALRUS" -D "$DATA" produce t
"$WALRUS" -D "$DATA" consume -g g -n 1 t >/dev/null
"$WALRUS" -D "$DATA" -k instance topic create other
all_is_the_owners "walrus"
expect "what root appended" "1 2 3 4 5" "$(owner cat t 2>&1 | xargs)"
printf 'XXXX' | dd of="$DATA/catalog" bs=1 seek=80 conv=notrunc status=none
"$WALRUS" -D "$DATA" check --repair >/dev/null 2>&1
[ -n "$(find "$DATA" -name 'repair-*')" ] || fail "nothing was repaired"
all_is_the_owners "walrus check --repair"
expect "after the repair" "1 2 3 4 5" "$(owner cat t 2>&1 | xargs)"

# ---- a mount, and its owner beside it
for backend in fd mmap; do
    start -o "backend=$backend,sync=each"
    seq 6 7 >>"$MNT/t"
    seq 3 | tee -a "$MNT/a" "$MNT/b" >/dev/null
    all_is_the_owners "a mount by $backend"
    grep -q '^sandbox_in_force=capabilities .*chown' "$MNT/.walrus/options" || fail "options: $(grep sandbox "$MNT/.walrus/options")"
    expect "topics beside the mount" "a b t" "$(owner topic ls 2>&1 | xargs)"
    expect "the last entry" 7 "$(owner cat t 2>&1 | tail -n 1)"

    chmod 755 "$DATA" && chmod 666 "$DATA/control.sock"
    message=$(setpriv --reuid=4244 --regid=4343 --clear-groups "$WORK/bin/walrus" -D "$DATA" topic ls 2>&1)
    expect "exit code of others" 77 $?
    [[ $message == *"control socket"* ]] || fail "others: $message"
    chmod 700 "$DATA"
    message=$(setpriv --reuid=4244 --regid=4343 --clear-groups "$WORK/bin/walrus" umount "$MNT" 2>&1)
    expect "exit code of who may not unmount" 77 $?
    [[ $message == *"only root and user 0"* ]] || fail "who may not unmount: $message"

    # The socket of a daemon that could not give it away.
    chown 0:0 "$DATA/control.sock" && chmod 600 "$DATA/control.sock"
    message=$(owner topic ls 2>&1)
    expect "exit code where the socket is closed" 77 $?
    [[ $message == *"not permitted to talk to it"* ]] || fail "where the socket is closed: $message"
    stop
    all_is_the_owners "after a mount by $backend"
    expect "after the mount" "6 7" "$(owner cat t 2>&1 | tail -n 2 | xargs)"
done

# ---- a mark that may not be read is not damaged, and not needed
chown 0:0 "$DATA/mark" && chmod 600 "$DATA/mark"
message=$(owner topic ls 2>&1 >/dev/null)
expect "what is said of a mark that is root's" "" "$message"
expect "the mark after a command that only reads" 0 "$(stat -c %u "$DATA/mark")"
expect "what is said by a writer" "" "$(echo 8 | owner produce t 2>&1)"
expect "the mark" 4242 "$(stat -c %u "$DATA/mark")"
finish
