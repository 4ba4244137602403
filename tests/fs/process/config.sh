#!/bin/bash
# Options from a configuration file and from fstab, and what SIGHUP does.
. "$(dirname "$0")/../lib.sh"
setup
: "${WALRUS:?}" "${MOUNT_HELPER:?}"
CONF=$WORK/walrusfs.conf

# refused MESSAGE LINE...: a file of these lines is refused, with a message that holds the first argument.
refused() {
    local wanted=$1 message code
    shift
    printf '%s\n' "$@" >"$CONF"
    message=$("$WALRUSFS" "$DATA" "$MNT" -o "config=$CONF" 2>&1)
    code=$?
    expect "exit code with $*" 64 "$code"
    [[ $message == *"$CONF:$wanted"* ]] || fail "with $*: wanted '$wanted', got '$message'"
    expect "lines of the message with $*" 1 "$(wc -l <<<"$message")"
}
setting() { WALRUS_DATA_DIR=$DATA "$WALRUS" stat | sed -n "s/^$1 \+\([^ ;]*\).*/\1/p"; }
has_said() { [ "$(grep -cF -- "$2" "$WORK/stderr")" -ge "$1" ]; }
# said COUNT TEXT: waits until the daemon has said it so many times.
said() {
    holds_in_time has_said "$@" || fail "the daemon did not say '$2' $1 times: $(tail -n3 "$WORK/stderr")"
}

refused "1: sync: " "sync = sometimes"
refused "4: unknown setting 'colour'" "# a comment" "" "sync = each" "colour = blue"
refused "1: showctl: invalid value 'perhaps' (expected yes or no)" "showctl = perhaps"
refused "1: sync: a value is required" "sync"
refused "1: unknown setting 'config'" "config = $CONF"
refused "1: unknown setting '-f'" "-f"
refused "2: batch_bytes: invalid value '0'" "nonblock = off" "batch_bytes = 0"
printf 'sync = each\0\n' >"$CONF"
"$WALRUSFS" "$DATA" "$MNT" -o "config=$CONF" 2>/dev/null && fail "a file with a zero byte"
"$WALRUSFS" "$DATA" "$MNT" -o "config=$WORK/nosuch" 2>/dev/null
expect "exit code without the file" 64 $?
"$WALRUSFS" "$DATA" "$MNT" -o "config=$WORK" 2>/dev/null
expect "exit code with a directory for the file" 64 $?
[ -e "$DATA" ] && fail "the data directory was made although the file is wrong"

# What the file says holds, unless the command line says otherwise. Spaces, comments and flags as one expects.
cat >"$CONF" <<'END'
# the log of the tests
sync=each
  consistency =  at-least-once:7

	showctl
retention = bytes:64K
no_uring = no
END
start -o "config=$CONF,consistency=strict"
expect "sync of the file" each "$(setting sync)"
expect "consistency of the command line" strict "$(setting consistency)"
expect "retention of the file" bytes:65536 "$(setting retention)"
[[ " $(ls -A "$MNT" | xargs) " == *" .batch "* ]] || fail "showctl of the file"

# SIGHUP reads it again: what may change changes, the rest is named, and an error changes nothing.
seq 3 >"$MNT/t"
expect "consumed" 1 "$(dd if="$MNT/t" iflag=nonblock bs=2 count=1 status=none)"
printf 'sync = none\nnonblock = peek\nretention = bytes:64K\nbackend = mmap\ntopic_bytes_max = 9999999\nfree_bytes_min = 1\n' >"$CONF"
kill -HUP "$DAEMON"
said 1 "changed now: sync, nonblock, showctl; needs a new mount: backend, topic_bytes_max, free_bytes_min"
expect "sync since SIGHUP" none "$(setting sync)"
expect "that of a topic without one of its own" none "$(sed -n 's/^sync //p' "$MNT/.stat/t")"
expect "peek, since the file says so" "2 2" "$(for i in 1 2; do dd if="$MNT/t" iflag=nonblock bs=2 count=1 status=none; done | xargs)"
[[ " $(ls -A "$MNT" | xargs) " == *" .batch "* ]] && fail "showctl is still on"
printf 'nonblock = consume\nsync = maybe\n' >"$CONF"
kill -HUP "$DAEMON"
said 1 "nothing was changed"
said 1 "$CONF:2: sync: "
expect "still peek" 2 "$(dd if="$MNT/t" iflag=nonblock bs=2 count=1 status=none)"
seq 100000 >>"$MNT/much"
printf 'sync = each\nretention = bytes:1K\n' >"$CONF"
kill -HUP "$DAEMON"
said 1 "changed now: sync, retention, nonblock; needs a new mount: nothing"
grep -q "EINVAL.*$CONF:2: sync: .*maybe.*nothing was changed" "$MNT/.walrus/errors" || fail "the error is not in .walrus/errors: $(cat "$MNT/.walrus/errors")"
expect "sync once more" each "$(setting sync)"
expect "retention since SIGHUP" bytes:1024 "$(setting retention)"
has_freed() { [ "$(head -n1 "$MNT/much")" != 1 ]; }
holds_in_time has_freed || fail "nothing is freed by the retention that SIGHUP brought"
expect "consumes again" "2 3" "$(for i in 1 2; do dd if="$MNT/t" iflag=nonblock bs=2 count=1 status=none; done | xargs)"
stop
start -o "config=$CONF,backend=mmap"
expect "backend" mmap "$(setting backend)"
expect "what the mapped files hold" "1 2 3" "$(xargs <"$MNT/t")"
stop

# Without a file SIGHUP says so.
start -o config=none
kill -HUP "$DAEMON"
said 1 "config=none: no configuration file to reload; changed now: nothing"
stop
if [ ! -e /etc/walrus/walrusfs.conf ] || leave_out "this machine has /etc/walrus/walrusfs.conf"; then
    start
    kill -HUP "$DAEMON"
    said 1 "/etc/walrus/walrusfs.conf does not exist; changed now: nothing"
    stop
fi

# By a relative path, from the background, too: the daemon has left the directory when it reads the file again.
(cd "$WORK" && "$WALRUSFS" data mnt -o config=walrusfs.conf) || fail "a relative path"
expect "by a relative path" each "$(setting sync)"
printf 'showctl\n' >"$CONF"
DAEMON=$(grep -o '[0-9]*' "$DATA/lock" | head -n1)
kill -HUP "$DAEMON" || fail "no daemon"
shows_control_files() { ls -A "$MNT" | grep -qx .batch; }
holds_in_time shows_control_files || fail "SIGHUP in the background"
DAEMON=
unmount

# The file that docs/running.md shows.
if is_root || leave_out "the configuration of running.md needs root"; then
    sed -n '/^# \/etc\/walrus\/walrusfs.conf/,/^```/{/^```/d;p}' "$(dirname "$0")/../../../docs/running.md" >"$WORK/conf"
    "$WALRUSFS" "$DATA" "$MNT" -o "config=$WORK/conf" || fail "the configuration of running.md"
    expect "a setting of running.md" "each age:7d" "$(setting sync) $(setting retention)"
    unmount
fi

# What mount(8) calls, with the words that fstab has for others.
options=rw,noauto,user,users,nofail,_netdev,x-systemd.automount,x-custom=1,comment=log,defaults,sync=each,config=none
options+=,relatime,norelatime,diratime,nodiratime,strictatime,nostrictatime,lazytime,nolazytime,symfollow,nosymfollow,silent,loud
options+=,iversion,noiversion,mand,nomand
WALRUSFS=$WALRUSFS sh "$MOUNT_HELPER" "$DATA" "$MNT" -sn -o "$options" || fail "mount.walrusfs"
mountpoint -q "$MNT" || fail "mount.walrusfs did not mount"
expect "an option by mount.walrusfs" each "$(setting sync)"
unmount
sh "$MOUNT_HELPER" "$DATA" "$MNT" -f || fail "mount.walrusfs -f"
mountpoint -q "$MNT" && fail "mount.walrusfs -f, which only pretends, did mount"
WALRUSFS=$WALRUSFS sh "$MOUNT_HELPER" "$DATA" "$WORK/nosuch" 2>/dev/null
expect "exit code of a mount that fails" 32 $?
WALRUSFS=$WALRUSFS sh "$MOUNT_HELPER" "$DATA" "$MNT" -o nonsense 2>/dev/null
expect "exit code of a wrong option" 1 $?
"$WALRUSFS" "$DATA" "$MNT" -o max_read=4096,config=none 2>"$WORK/message"
expect "exit code of an option that is libfuse's only" 64 $?
expect "what it says" "walrusfs: unknown option 'max_read' (see walrusfs --help)" "$(cat "$WORK/message")"

# And by mount(8) itself, which looks for its helpers in /sbin only: a copy of that with the helper in it, for us alone.
if is_root && unshare -m true 2>/dev/null || leave_out "mount(8) needs root and a mount namespace"; then
    cp -a /usr/sbin "$WORK/sbin"
    printf '#!/bin/sh\nWALRUSFS=%q exec sh %q "$@"\n' "$WALRUSFS" "$MOUNT_HELPER" >"$WORK/sbin/mount.walrusfs"
    chmod 755 "$WORK/sbin/mount.walrusfs"
    # The line of docs/running.md, with places of ours.
    sed -n "s|^/var/lib/walrus/main  */srv/walrus[a-z/]* |$DATA $MNT |p" "$(dirname "$0")/../../../docs/running.md" >"$WORK/fstab"
    expect "lines for fstab in running.md" 1 "$(wc -l <"$WORK/fstab")"
    cat >"$WORK/inside" <<END
mount --bind "$WORK/sbin" /usr/sbin || exit 77
mount -t walrusfs "$DATA" "$MNT" -o rw || exit 1
echo by mount >>"$MNT/fstab" || exit 2
umount "$MNT" || exit 3
mount -T "$WORK/fstab" "$MNT" || exit 4
echo by its mount point >>"$MNT/fstab" || exit 5
umount "$MNT" || exit 6
mount -a -T "$WORK/fstab" || exit 7
echo with all others >>"$MNT/fstab" || exit 8
mount -a -T "$WORK/fstab" || exit 9
[ "\$(grep -c " $MNT " /proc/self/mounts)" = 1 ] || exit 10
mount -T "$WORK/fstab" -o remount,ro "$MNT" || exit 11
grep -q " $MNT fuse.walrusfs ro" /proc/self/mounts || exit 12
mount -T "$WORK/fstab" -o remount "$MNT" || exit 13 # as fstab says
grep -q " $MNT fuse.walrusfs rw" /proc/self/mounts || exit 14
umount "$MNT"
END
    unshare -m --propagation private bash "$WORK/inside"
    expect "mount -t walrusfs, mount MOUNTPOINT, mount -a" 0 $?
    WALRUS_DATA_DIR=$DATA "$WALRUS" cat fstab >"$WORK/got"
    expect "what was appended through them" "by mount by its mount point with all others" "$(xargs <"$WORK/got")"
fi
finish
