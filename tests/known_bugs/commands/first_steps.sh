#!/bin/bash
# What a new user tries with the commands.
# shellcheck disable=SC2016 # the terminal's shell expands its command
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

# `consume --dead-letter` takes such a path.
group_takes_a_path_for_dead_letters() {
    start
    echo job >>mnt/t
    "$WALRUS" -D mnt group config default --max-deliveries 1 --dead-letter ./mnt/failed ||
        { fail "group config refuses the path"; return; }
    "$WALRUS" consume --exec false ./mnt/t
    expect "the dead letter" job "$(<mnt/failed)"
}

# Later commands without -D would use the stray log, instead of failing.
refused_group_creates_no_log() {
    start
    env -u WALRUS_DATA_DIR "$WALRUS" group create ./mnt/billing
    [ ! -e wal_files ] || fail "the command has left a log in ./wal_files"
}

root_unmounts_without_fusermount() {
    needs_root "mounting without fusermount3"
    mkdir bin
    require ln -s "$(command -v umount)" bin/
    require env PATH="$WORK/bin" "$WALRUSFS" data mnt
    PATH=$WORK/bin "$WALRUS" umount mnt && return
    fail "root cannot unmount without fusermount3"
    "$WALRUS" umount mnt
}

# Without a mount, a busy worker has the log to itself. A producer must work, or learn that a daemon shares the log.
locked_log_advises_a_daemon() {
    echo job | require "$WALRUS" produce t
    "$WALRUS" consume --exec 'touch started; exec sleep 600' t &
    require eventually test -e started
    echo job | "$WALRUS" produce t 2>err && return
    grep -qE 'walrusfs[^-]|walrus (mount|serve)|mount (it|the log)|start a daemon' err ||
        fail "no advice to start a daemon: $(<err)"
}

grow_of_a_partition_gives_no_wrong_advice() {
    require "$WALRUS" topic create --partitions 2 p
    require "$WALRUS" group create mail --dead-letter p/1
    "$WALRUS" topic grow --partitions 2 p/1 2>err
    ! grep p/1/0 err || fail "the advice names a partition of a partition"
}

run_case "$@"
