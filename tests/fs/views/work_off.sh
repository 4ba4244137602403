#!/usr/bin/env bash
# A backlog has filled the disk. A log is rotated on it, and a filter works the backlog off in its first run.
# Usage: work_off.sh tmpfs|ext4|xfs
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"

is_root || skip "needs root, for a small disk"
command -v logrotate >/dev/null || skip "needs logrotate"
setup
DISK=$WORK/disk
DATA=$DISK/data
mkdir "$DISK" || exit 99
if [ "$1" = tmpfs ]; then
    mount -t tmpfs -o size=32M none "$DISK" || skip "cannot mount tmpfs"
else
    # XFS cannot be smaller than this.
    truncate -s 300M "$WORK/image" && "mkfs.$1" -q "$WORK/image" || exit 99
    mount -o loop "$WORK/image" "$DISK" || skip "cannot mount $1"
    fallocate -l $(($(stat -f -c '%f * %S' "$DISK") - (48 << 20))) "$DISK/other" || exit 99
fi
trap 'umount -l "$DISK"; cleanup' EXIT

fill() {
    base64 -w 100 /dev/urandom | sed '0~4s/^/ERROR /' | cat >>"$MNT/web"
    while printf '%01000d\n' 0 >>"$MNT/web"; do :; done
    cat /dev/zero >>"$DISK/other"
} 2>/dev/null

filter() { "$WALRUS" -D "$MNT" consume -g default --batch 1000 --output "$1" --exec "$2" web; }

start -o compress=off
seq 3 >>"$MNT/app"
if [ "$1" = ext4 ]; then
    # The segment file gets so long that it cannot reserve ahead. That try must not keep the free space.
    for _ in $(seq 20); do
        yes "$(printf %01023d 0)" | head -c 12M >>"$MNT/web"
        "$WALRUS" -D "$MNT" trim web -1 >/dev/null || fail "trim"
    done
    yes "$(printf %01023d 0)" | head -c 12M >>"$MNT/web"
    head -c 8M /dev/zero >"$DISK/more" || fail "the log has taken all free space"
    rm "$DISK/more"
fi
fill

mv "$MNT/app" "$MNT/app.1" || fail "the first rename"
for number in $(seq 200); do # more names than the catalog has written ahead
    : >>"$MNT/app-$number-with-a-long-name" || fail "new topic $number"
done
expect "the rotated log" 3 "$(wc -l <"$MNT/app.1")"
mv "$MNT/app.1" "$MNT/app-1-with-a-long-name" || fail "a rename that replaces a topic"
printf '%s {\n rotate 1\n create\n}\n' "$MNT/app-1-with-a-long-name" >"$WORK/logrotate.conf"
for _ in 1 2 3; do
    logrotate -f -s "$WORK/logrotate.state" "$WORK/logrotate.conf" || fail "logrotate"
done

grep -a ^ERROR "$MNT/web" >"$WORK/wanted"
filter errors 'sed -n /^ERROR/p' || fail "the filter"
cmp "$WORK/wanted" "$MNT/errors" || fail "the filter's results"
seq 100000 >>"$MNT/app" || fail "the filter has freed no space"

fill
filter copies 'sed "p;p;p"' 2>"$WORK/messages" && fail "results that are larger than their jobs have fitted"
grep -q "store the results: the disk is full" "$WORK/messages" || fail "the message: $(cat "$WORK/messages")"
grep -q "hint: keep the input topic" "$WORK/messages" || fail "the hint: $(cat "$WORK/messages")"
"$WALRUS" -D "$MNT" consume web >/dev/null || fail "consuming after those results"
rm "$MNT/copies" || fail "deleting after those results"
stop
finish
