#!/bin/bash
# Listing, cancelling and postponing jobs, and moving past them.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

# The workers use the group mail, and the operator forgets -g. A new cursor would hold back retention for ever.
cancel_in_the_wrong_group_changes_nothing() {
    start
    seq 0 3 >>mnt/t
    require "$WALRUS" group create mail
    require "$WALRUS" consume -g mail -n 1 t
    if "$WALRUS" job cancel t 2; then
        expect "jobs after a cancel that succeeded" "1 3" "$(xargs <mnt/.peek/@mail/t)"
    fi
    ! grep -q '^group\.default\.' mnt/.stat/t || fail "the cancel has left a cursor of the group default"
}

# The move may also be refused, or warn that the jobs will run.
move_past_a_job_keeps_other_changes() {
    start
    printf '%s\n' bad first cancelled postponed last >>mnt/t
    require "$WALRUS" job cancel t 2
    require "$WALRUS" job run --delay 1d t 3
    echo +1 >mnt/.cursor/t || return
    grep -qv 'dropped 1 unfinished job$' mnt/.walrus/errors ||
        expect "jobs after the move" "first last" "$(xargs <mnt/.drain/t)"
}

cursor_file_needs_the_right_to_consume() {
    needs_root "another user"
    chmod 755 .
    start -o allow_other
    require "$WALRUS" topic create --mode 622 t
    require as_other_user sh -c 'seq 3 >>mnt/t && ! head -n 1 mnt/.drain/t'
    as_other_user sh -c 'echo end >mnt/.cursor/t'
    expect "jobs after a producer's write to .cursor" "1 2 3" "$(xargs <mnt/.peek/t)"
}

cancel_far_ahead_keeps_syncs_shared() {
    local before syncs
    needs_reservations
    start
    seq 5000 >>mnt/t
    require "$WALRUS" job cancel t 4999
    before=$(metric walrus_syncs_total)
    require cmp <(seq 500) <(sed 500q mnt/.drain/t)
    syncs=$(($(metric walrus_syncs_total) - before))
    [ "$syncs" -lt 400 ] || fail "reading 500 lines took $syncs syncs"
}

# A full disk lets the oldest job be cancelled, but has no room to record the others.
failed_cancel_says_what_it_did() {
    local left
    small_disk 8m
    start -o compress=off # packing would free space on a disk that must stay full
    yes $'a:job\nb:job' | head -n 4000 | require "$WALRUS" produce --key-separator : t
    fill_disk
    "$WALRUS" job cancel --key a t >out
    rm disk/filler
    left=$("$WALRUS" job ls --json --key a t | wc -l)
    [ "$left" = 2000 ] || grep -q "cancelled $((2000 - left)) job" out ||
        fail "the command does not say that it cancelled $((2000 - left)) of the jobs"
}

snooze_warns_of_retention() {
    start
    require "$WALRUS" topic create --retention age:1h t
    echo job >>mnt/t
    exec 5<>mnt/.work/t
    require read -r _ <&5
    echo snooze 2h >&5
    grep -qE 'age limit|retention' mnt/.walrus/errors || fail "no warning that the job expires before it is due"
}

listing_escapes_a_change_of_direction() {
    local override=$'\xe2\x80\xae'
    echo "invoice${override}fdp.exe" | require "$WALRUS" produce t
    require "$WALRUS" job ls t >out
    require grep -q invoice out
    ! grep -qF "$override" out || fail "job ls prints U+202E"
}

# Compares processor times. The two take turns, so that other load slows both alike.
jobs_file_costs_as_much_as_the_command() {
    local before between file_ticks=0 command_ticks=0
    start
    seq 15000 >>mnt/t
    # The fields are the user and system time of a process, and of its children.
    ticks() { cat "/proc/$DAEMON/stat" "/proc/$$/stat" | awk '{ sum += $14 + $15 + $16 + $17 } END { print sum }'; }
    for _ in {1..8}; do
        before=$(ticks)
        require "$WALRUS" job ls t >/dev/null
        between=$(ticks)
        require cat mnt/.jobs/t >/dev/null
        command_ticks=$((command_ticks + between - before))
        file_ticks=$((file_ticks + $(ticks) - between))
    done
    [ "$file_ticks" -le $((2 * command_ticks)) ] || fail ".jobs took $file_ticks ticks, and job ls $command_ticks"
}

run_case "$@"
