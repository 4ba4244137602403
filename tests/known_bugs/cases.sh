# Sourced by a script of the mount that has one function for each case, and ends with `run_case "$@"`.
# A case runs in $WORK, so the mount is ./mnt and the log is ./data.
# shellcheck shell=bash
# shellcheck source=tests/fs/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../fs/lib.sh"
shopt -s lastpipe # so that `... | require ...` can end the script
: "${WALRUS:?}"

# require COMMAND...: a step that prepares the case. Its failure is an error, and must not count as the known bug.
require() {
    "$@" && return
    echo "cannot prepare the case, in line ${BASH_LINENO[0]}: $*" >&2
    exit 99
}

# within SECONDS COMMAND...: only for a bug that nothing but a wait can show. Use `eventually` once the bug is fixed.
within() {
    local until=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        [ "$SECONDS" -le "$until" ] || return 1
        sleep 0.1
    done
}

needs_root() {
    unshare --mount --pid --fork true 2>/dev/null || skip "needs root, for $1"
}

needs_reservations() {
    [[ $(stat -f -c %T "$WORK") =~ ^(ext2/ext3|xfs|btrfs|f2fs|tmpfs)$ ]] ||
        skip "needs a file system on which a fast reader reserves entries"
}

# small_disk SIZE: puts the log on a tmpfs, which fill_disk fills with the file disk/filler.
small_disk() {
    needs_root "a small tmpfs"
    mkdir disk
    require mount -t tmpfs -o "size=$1,mode=700" walrus-test disk
    DATA=$WORK/disk/data
    export WALRUS_DATA_DIR=$DATA
}

fill_disk() {
    cat /dev/zero >disk/filler 2>/dev/null
}

as_other_user() {
    setpriv --reuid 4711 --regid 4711 --clear-groups "$@"
}

metric() {
    awk -v name="$1" '$1 == name { print $2 }' mnt/.walrus/metrics
}

count_lines() {
    cat -- "$@" 2>/dev/null | wc -l
}

# on_terminal COMMAND: prints what the shell command shows on a terminal.
on_terminal() {
    TERM=xterm SHELL=/bin/sh script -qfec "stty cols 160 rows 24; $1" /dev/null
}

# Closes the descriptors that cases use, and ends their background processes.
end_case() {
    local pid
    for pid in $(jobs -p); do
        [ "$pid" = "$DAEMON" ] || [ "$pid" = "$SERVER" ] || { kill -9 "$pid" && wait "$pid"; } 2>/dev/null
    done
    exec 5>&- 6>&-
    ! mountpoint -q "$WORK/disk" || umount -l "$WORK/disk"
}

run_case() {
    [ "$(type -t "${1-}")" = function ] || { echo "usage: $0 CASE" >&2; exit 99; }
    setup
    trap 'end_case; cleanup' EXIT
    require cd "$WORK"
    export WALRUS_DATA_DIR=$DATA
    "$1"
    end_case
    finish
}
