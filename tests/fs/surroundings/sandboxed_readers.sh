#!/bin/bash
# A service whose sandbox makes everything read-only consumes. A reader of a read-only volume does not.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
if ! is_root || ! unshare --mount true; then
    skip "needs root and a mount namespace"
fi
setup
start -o config=none
cd "$WORK" || exit 99
mkdir volume root

# polls_with SETUP TOPIC [PREFIX]: what two polls get in a mount namespace of their own.
polls_with() {
    local poll="${3-} dd if=$2 iflag=nonblock bs=1M status=none"
    seq 3 >>"mnt/${2##*/}"
    unshare --mount sh -c "$1 && $poll && $poll" | xargs
}

# As systemd does for ProtectSystem=strict, this marks the mounts in place.
strict="mount -o remount,bind,ro $(findmnt --noheadings --output TARGET --target "$WORK" | tail -n 1) &&
    mount -o remount,bind,ro mnt && ! touch mnt/new 2>/dev/null"
expect "O_NONBLOCK in a sandbox" "1 2 3" "$(polls_with "$strict" mnt/polled)"
seq 3 >>mnt/drained
expect ".drain in a sandbox" "1 2 3" "$(unshare --mount sh -c "$strict && cat mnt/.drain/drained mnt/.drain/drained" | xargs)"
expect "errors of the sandbox" "" "$(<mnt/.walrus/errors)"

# expect_no_consuming WHAT SETUP TOPIC [PREFIX]
expect_no_consuming() {
    expect "$1" "1 2 3 1 2 3" "$(polls_with "${@:2}")"
    grep -q " EROFS .* ${3##*/}: O_NONBLOCK does not consume" mnt/.walrus/errors || fail "$1: no note"
}

expect_no_consuming "a mount that was singled out" "mount -o remount,bind,ro mnt" mnt/single
expect_no_consuming "a read-only mount on top, in a sandbox" "$strict && mount --bind -r mnt mnt" mnt/covered
expect_no_consuming "a volume, in a sandbox" "mount --bind -r mnt volume && $strict && umount -l mnt" volume/moved
container="mount -t tmpfs none root && mkdir -p root$MNT root/usr && mount --bind -r mnt root$MNT &&
    mount --rbind /usr root/usr && cp -a /lib* /bin root && mount -o remount,bind,ro root"
if [ -L /lib ] || leave_out "the container needs a merged /usr"; then
    expect_no_consuming "a read-only container with the volume at the same path" "$container" "$MNT/contained" "chroot root"
fi
cd / || exit 99
finish
