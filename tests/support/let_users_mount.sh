#!/bin/sh
# Lets every user mount and unmount FUSE file systems. Run it only in a private mount namespace.
# Without udev, /dev/fuse belongs to root. A system that has never booted also lacks /etc/mtab, which fusermount3 needs.
set -e
folder=$(mktemp -d)
mount -t tmpfs none "$folder"
mknod -m 666 "$folder/fuse" c 10 229
mount --bind "$folder/fuse" /dev/fuse
if [ ! -e /etc/mtab ]; then
    cp -a /etc "$folder/etc"
    ln -sf /proc/self/mounts "$folder/etc/mtab"
    mount --bind "$folder/etc" /etc
fi
umount "$folder"
rmdir "$folder"
