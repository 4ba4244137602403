#!/bin/bash
# The surroundings of the daemon.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/files/cases.sh
. "$(dirname "$0")/cases.sh"

# A move to another disk deletes the files too.
deleted_log_refuses_appends() {
    start -o sync=each
    require eval 'echo entry >>mnt/t'
    require rm -r data
    is_refused() { ! echo entry >>mnt/t; }
    within 5 is_refused || fail "the daemon still confirms appends to a deleted log"
    crash
}

# The daemon may refuse the option. If it reports success, the mount must answer.
log_file_inside_the_mount() {
    "$WALRUSFS" data mnt -o log_file="$MNT/walrusfs.log" || return
    { echo entry >>mnt/t && touch appended; } &
    if within 3 test -e appended; then
        require "$WALRUS" umount mnt
    else
        fail "the mount is reported ready, but does not answer"
        kill -9 "$(grep -o '[0-9]*' data/lock | head -n 1)"
    fi
}

daemon_keeps_no_lock_of_its_caller() {
    require flock cron.lock "$WALRUSFS" data mnt
    flock -n cron.lock true || fail "the lock of the daemon's caller is still held"
    "$WALRUS" umount mnt || fail "umount"
}

run_case "$@"
