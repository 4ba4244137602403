#!/bin/bash
# Steering that would not do what its user meant is refused, or says what it has done.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
chmod 755 "$WORK"
options=()
has_root && options=(-o allow_other)
start "${options[@]}"
export WALRUS_DATA_DIR=$DATA

# outcome ARGUMENT...: runs walrus, and prints its exit code. Its messages go to $WORK/said.
outcome() {
    "$WALRUS" "$@" >"$WORK/said" 2>&1
    echo $?
}
said() { grep -q -e "$1" "$WORK/said" || fail "'$1' is missing in: $(<"$WORK/said")"; }
cursors() { cat "${@/#/$MNT/.stat/}" | sed -n 's/^group\.\([a-z]*\)\.lag .*/\1/p' | sort -u | xargs; }
# shellcheck disable=SC2317 # called by `refused`
say() { echo "$2" >"$MNT/$1"; }
notes() { sed -n "s|.* \.cursor/$1: ||p" "$MNT/.walrus/errors"; }

# ---- A choice that matches nothing says so, and leaves no cursor. Scripts repeat a filter, so only a sequence fails.
seq 0 3 | "$WALRUS" produce --entry-key ann fresh
touch "$MNT/empty"
for verb in cancel run; do
    expect "job $verb of a missing sequence" 66 "$(outcome job $verb fresh 9)"
    for filter in --key=bob --state=held; do
        expect "job $verb $filter" 0 "$(outcome job $verb $filter fresh)"
        said "nothing was changed"
    done
done
expect "all jobs of an empty queue" 0 "$(outcome job cancel --all empty)"
said "has no unfinished job"
expect "cursors after nothing has changed" "" "$(cursors fresh empty)"
expect "a first cancel where no other group exists" "fresh: cancelled 1 job" "$("$WALRUS" job cancel fresh 2 2>&1)"

# ---- The workers use the group mail, and the operator forgets -g.
"$WALRUS" group create mail
"$WALRUS" topic create --partitions 3 parted
seq 0 3 | tee -a "$MNT/plain" "$MNT/parted/0" "$MNT/parted/2" "$MNT/unread" >>"$MNT/set"
for topic in plain parted/2 set; do "$WALRUS" consume -g mail -n 1 $topic >/dev/null; done
for words in "cancel plain 2" "run --delay 1h plain 2" "cancel --all plain" "cancel parted/0 2" "cancel --all parted"; do
    # shellcheck disable=SC2086 # several words
    expect "job $words" 66 "$(outcome job $words)"
    said "did you mean -g mail"
done
refused "out of range" say .jobs/plain "cancel 2"
grep -q "did you mean .jobs/@mail" "$MNT/.walrus/errors" || fail "no reason in .walrus/errors"
expect "cursors after the slips" mail "$(cursors plain parted/{0,1,2})"
expect "a group that is named" 0 "$(outcome job cancel -g default plain 2)"
said "cursor rm -g default plain"
expect "once that group uses the topic" "plain: cancelled 1 job" "$("$WALRUS" job cancel plain 1 2>&1)"
say .jobs/@default/parted/0 "cancel 2" || fail "a group that the path names"
expect "before the workers have started" 0 "$(outcome job cancel unread 2)"
said "holds back its retention"
expect "a first move" 0 "$(outcome cursor set set 2)"
said "if you meant group 'mail'"
"$WALRUS" cursor rm set
say .cursor/set 2
notes set | grep -q "if you meant group 'mail'" || fail "a first move on the mount: $(notes set)"

# ---- A move lets all later jobs start afresh. It names what that undoes, and nothing else.
revived="will run again, even if cancelled; \`walrus job cancel\` skips single jobs"
undelayed="and \`walrus job run --delay\` postpones jobs again"
for topic in ahead back command untouched; do
    printf '%s\n' finished bad first cancelled postponed also-cancelled snoozed last >>"$MNT/$topic"
    head -n 1 "$MNT/.drain/$topic" >/dev/null
    [ $topic != untouched ] || continue
    "$WALRUS" job cancel $topic 3 5 >/dev/null
    "$WALRUS" job run --delay 1d $topic 4 6 >/dev/null
done
say .cursor/ahead +1
expect "the notes of a move forward" "the move to 2 dropped 1 unfinished job
2 finished jobs from 2 on $revived
the move ended the delay of 2 jobs; the first is 4, $undelayed" "$(notes ahead)"
expect "the jobs after it" "first cancelled postponed also-cancelled snoozed last" "$(xargs <"$MNT/.peek/ahead")"
say .cursor/back -1
expect "the notes of a move back" "2 finished jobs from 1 on $revived
the move ended the delay of 2 jobs; the first is 4, $undelayed" "$(notes back)"
expect "a move past some of them" "walrus cursor set: command: the move to 5 dropped 3 unfinished jobs
walrus cursor set: command: 1 finished job from 5 on $revived
walrus cursor set: command: the move ended the delay of 1 job; the first is 6, $undelayed
command: 1 -> 5" "$("$WALRUS" cursor set command 5 2>&1)"
say .cursor/untouched +1
say .cursor/untouched -2
expect "the notes where nothing was steered" "the move to 2 dropped 1 unfinished job" "$(notes untouched)"

# ---- Steering through any file needs the rights of consuming.
if has_root; then
    # shellcheck disable=SC2317 # called by `refused`
    as_user() { setpriv --reuid 4711 --regid 4711 --clear-groups sh -c "$1"; }
    "$WALRUS" topic create --mode 622 orders
    as_user "seq 3 >>'$MNT/orders'" || fail "a producer's append"
    refused "Permission denied" as_user "echo end >'$MNT/.cursor/orders'"
    refused "Permission denied" as_user "echo end >>'$MNT/.cursor/@mail/orders'"
    refused "Permission denied" as_user "echo cancel 0 >'$MNT/.jobs/orders'"
    expect "the jobs and cursors of a producer's queue" "1 2 3," "$(xargs <"$MNT/.peek/orders"),$(cursors orders)"
    chmod 666 "$MNT/orders"
    as_user "echo +1 >'$MNT/.cursor/orders'" || fail "a consumer's move"
fi

# ---- A worker hears that the age limit ends before its job is due.
for answer in snooze:59m snooze:2h nack:2h; do
    "$WALRUS" topic create --retention age:1h $answer
    seq 2 >>"$MNT/$answer"
    exec 5<>"$MNT/.work/$answer"
    read -r _ <&5 && echo "${answer/:/ }" >&5
    exec 5<&-
done
expect "warnings of the age limit" "snooze:2h nack:2h" "$(sed -n "s/.* \(.*\): the topic's age limit.*/\1/p" "$MNT/.walrus/errors" | xargs)"
expect "the answer of a manual worker" 0 "$(outcome consume -n 1 --ack=manual nack:2h <<<"snooze 2h")"
said "may never run"

# ---- No listing passes on a character that turns its text round, and the JSON keeps every byte.
printf 'k\xe2\x81\xa6:in\xe2\x80\xaefdp.exe\n"\\:\xc3\xa9\x01\xc2\x9b\n\xff:\xfe\n:\n' | "$WALRUS" produce --key-separator : odd 2>/dev/null
"$WALRUS" job ls odd | grep -qF 'in\xe2\x80\xaefdp.exe' || fail "the table: $("$WALRUS" job ls odd)"
expect "the JSON" '"key":"k\u2066","start":"in\u202efdp.exe"}
"key":"\"\\","start":"é\u0001\u009b"}
"key_base64":"/w==","start_base64":"/g=="}
"key":"","start":""}' "$(grep -o '"key.*' "$MNT/.jobs/odd")"
same "the command's JSON" "$MNT/.jobs/odd" <("$WALRUS" job ls --json odd)
stop

# ---- Without the ballast, a full disk lets the oldest job be cancelled, but has no room to record the others.
mkdir "$WORK/disk"
if { has_root && mount -t tmpfs -o size=8m,mode=700 walrus-test "$WORK/disk"; } || leave_out "no small tmpfs"; then
    DATA=$WORK/disk/data WALRUS_DATA_DIR=$WORK/disk/data
    start -o compress=off # packing would free space on a disk that must stay full
    yes $'a:job\na:job\nb:job' | head -n 6000 | "$WALRUS" produce --key-separator : full
    stop # after appends, background threads still take and free space
    start -o compress=off
    cat /dev/zero >"$WORK/disk/filler" 2>/dev/null
    mv "$DATA/.ballast" "$WORK/disk/taken" # a removal would free the space for a new ballast
    expect "a cancel on a full disk" 74 "$(outcome job cancel --key a full)"
    rm "$WORK/disk/filler"
    said "full: cancelled 2 jobs"
    expect "the jobs that are left" 3998 "$("$WALRUS" job ls --json --key a full | wc -l)"
    stop
    umount "$WORK/disk"
fi
finish
