#!/bin/bash
# Dead letters and their redrive.
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

# fail_jobs TOPIC [OPTION...]: moves all its jobs to the topic failed.
fail_jobs() {
    yes fail | require "$WALRUS" consume --ack=manual --dead-letter failed "$@" >/dev/null
}

count_jobs() {
    "$WALRUS" job ls --json "$@" | wc -l
}

# A group reads the letters to notify somebody. It then reads the topic `marker`, which shows when retention has run.
letters_outlast_an_alerting_group() {
    start -o undo=0
    require "$WALRUS" group create mail --dead-letter failed
    require "$WALRUS" group create alert
    yes "$(printf %030000d 0)" | head -n 10 | tee -a mnt/t >entries
    fail_jobs t -g mail
    require test "$(count_jobs failed)" = 10
    require cmp entries mnt/.drain/@alert/failed
    require dd if=entries of=mnt/marker bs=30001 status=none # in several blocks
    require cmp entries mnt/.drain/@alert/marker
    require eventually grep -q '^first_sequence [1-9]' mnt/.stat/marker
    expect "letters that wait for their redrive" 10 "$(count_jobs failed)"
}

# Wherever a user may create a topic, that user may also rename an older one.
letters_stay_from_a_topic_that_took_the_name() {
    start
    require touch mnt/older
    chown 4711 mnt/older 2>/dev/null || { echo "skipped: changing an owner needs root" && exit 77; }
    (umask 077 && echo secret >>mnt/t)
    fail_jobs t
    require mv mnt/t mnt/t.1
    require mv mnt/older mnt/t
    "$WALRUS" job redrive failed || true
    expect "letters that did not go to a stranger" 1 "$(count_jobs failed)"
}

redriven_job_joins_its_key() {
    start
    require "$WALRUS" group config default --ordered --dead-letter failed
    echo pay | require "$WALRUS" produce --entry-key ann t
    fail_jobs t
    require "$WALRUS" topic grow --partitions 4 t
    echo close | require "$WALRUS" produce --entry-key ann t
    require test "$(<mnt/t/0)" = pay # the key has another partition now
    require "$WALRUS" job redrive --all failed
    expect "jobs of one key that can start at once" 1 "$(count_jobs --state ready --key ann t)"
}

redrive_from_partitions_shares_syncs() {
    local before syncs
    start
    require "$WALRUS" topic create --partitions 4 t
    seq 60 | require "$WALRUS" produce t
    fail_jobs t
    before=$(metric walrus_syncs_total)
    require "$WALRUS" job redrive --all failed
    syncs=$(($(metric walrus_syncs_total) - before))
    require test "$(count_jobs t)" = 60
    [ "$syncs" -le 60 ] || fail "redriving 60 letters took $syncs syncs"
}

# A script's list of sequences is empty. The command must not take that for all letters in silence.
redrive_without_a_choice_warns() {
    seq 3 | require "$WALRUS" produce t
    fail_jobs t
    "$WALRUS" job redrive failed 2>err
    [ "$(count_jobs t)" = 0 ] || grep -qw all err || fail "all letters were redriven without a warning"
}

second_redrive_advises_no_repeat() {
    echo job | require "$WALRUS" produce t
    fail_jobs t
    require "$WALRUS" job redrive --all failed
    "$WALRUS" job redrive --all failed 2>err
    ! grep -e --as err || fail "the advice would run the redriven jobs twice"
}

one_delivery_is_singular() {
    start
    require "$WALRUS" group config default --max-deliveries 1 --dead-letter failed
    seq 2 >>mnt/t
    exec 5<>mnt/.work/t
    require read -r _ <&5
    require echo nack >&5
    require read -r _ <&5
    exec 5>&-
    command_moves_job() { "$WALRUS" consume --exec true t 2>>err; grep -qx 2 mnt/failed; }
    require eventually command_moves_job
    ! grep '\<1 deliveries' mnt/.walrus/errors err || fail "a wrong plural"
}

run_case "$@"
