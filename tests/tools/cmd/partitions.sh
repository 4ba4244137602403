#!/bin/bash
# Partitioned topics: every command on each way to a log, followers of a growing topic, and the mount.
#
#   partitions.sh alone|other_user|served|remote|growth|mount
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # jobs expand their own commands; functions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
chmod 755 "$WORK"
cd "$WORK" || exit 99
unset WALRUS_RETENTION WALRUS_DATA_DIR
cp "$(command -v "$WALRUS")" walrus

walrus() { "${WAY[@]}" "$@"; }
code_of() { "$@" >/dev/null 2>said; echo $?; }
sorted() { sort -n | xargs; }
has_lines() { [ "$(wc -l <"$2")" -ge "$1" ]; }
explained() { grep -q -- "$1" mnt/.walrus/errors || fail "no reason '$1' in: $(cat mnt/.walrus/errors)"; }

produce_and_read() {
    local t=$1
    expect "$t: create" "4 0" "$(walrus topic create --json --partitions 4 --retention all "$t" | jq -r '"\(.partitions) \(.entries)"')"
    expect "$t: create again" 64 "$(code_of walrus topic create --partitions 4 "$t")"
    # Kafka's Java client puts a and b into partition 0, d into 1, c into 2, and f into 3.
    expect "$t: by key" "null 0:3 1:1 2:1 3:1" "$(printf '%s\n' a=1 f=2 b=3 c=4 d=5 a=6 | walrus produce --sync --json --key-separator = "$t" |
        jq -r '"\(.first_sequence)", (.appended[] | "\(.partition):\(.entries)")' | xargs)"
    expect "$t: cat" "0a1 0b3 0a6 1d5 2c4 3f2" "$(walrus cat -f '%p%k%s\n' "$t" | xargs)"
    expect "$t: cat -n" "1 3 6 5" "$(walrus cat -n 4 "$t" | xargs)"
    expect "$t: tail" "0:6 1:5 2:4 3:2" "$(walrus tail -n 1 --json "$t" | jq -r '"\(.partition):\(.data)"' | xargs)"
    expect "$t: one partition" false "$(walrus cat --json "$t/3" | jq 'has("partition")')"
    seq 7 14 | walrus produce "$t"
    expect "$t: without a key" "5 3 3 3" "$(walrus topic ls --json "$t" | jq .entries | xargs)"
    expect "$t: ls" "$t" "$(walrus topic ls | grep "^$t")"
    expect "$t: stat" "4 14" "$(walrus stat --json | jq -r --arg t "$t" 'select(.topic == $t) | "\(.partitions) \(.entries)"')"
}

# One read has more lines for one key than an append may have, and a long line stays where it was read.
produce_a_large_file() {
    local t=$1
    seq 50000 | awk '{ printf "%s=%d%s\n", $1 % 10 ? "a" : $1 % 7, $1, $1 % 999 ? "" : sprintf("%600s", "x") }' >large
    walrus topic create --partitions 5 "$t" >/dev/null
    walrus produce --key-separator = "$t" large || fail "$t: produce"
    same "$t: each key's lines in their order" <(sort -s -t = -k 1,1 large) <(walrus cat --format '%k=%s\n' "$t" | sort -s -t = -k 1,1)
}

consume_and_move() {
    local t=$1
    walrus consume -n 1 "$t/0" >/dev/null
    expect "$t: lag, with one cursor" 13 "$(walrus topic info --json "$t" | jq .lag)"
    expect "$t: peek" "$(seq 2 14 | xargs)" "$(walrus peek "$t" | sorted)"
    expect "$t: a share each" "0 1 2 3" "$(walrus consume -n 4 -f '%p\n' "$t" | sorted)"
    expect "$t: jobs in turn" "0$t/0 1$t/1 2$t/2 3$t/3" \
        "$(walrus consume -n 4 --exec 'echo $WALRUS_ENTRY_PARTITION$WALRUS_ENTRY_TOPIC' "$t" | sorted)"
    printf 'ack\nack\n' | walrus consume --ack=manual "$t" >/dev/null
    expect "$t: describe" "all 4 partitions of $t: lag 3" "$(walrus group describe default | grep -o "all .* $t: lag [0-9]*")"
    expect "$t: describe, JSON" "0 1 2 3" \
        "$(walrus group describe --json default | jq --arg t "$t/" 'select(.topic | startswith($t)) | .partition' | xargs)"
    expect "$t: the rest" 3 "$(walrus consume "$t" | wc -l)"
    expect "$t: nothing left" 1 "$(code_of walrus consume "$t")"
    expect "$t: cursor get" "$t/0: 5 $t/1: 3 $t/2: 3 $t/3: 3" "$(walrus cursor get "$t" | xargs)"
    expect "$t: a sequence" "64 64" "$(code_of walrus cursor set "$t" 1) $(code_of walrus trim "$t" 1)"
    walrus cursor set "$t" start >/dev/null
    expect "$t: all again" "$(seq 14 | xargs)" "$(walrus consume "$t" | sorted)"
    expect "$t: its own dead letters" 64 "$(code_of walrus consume --exec false --dead-letter "$t/1" "$t")"
    if [ "${WAY[0]}" != setpriv ]; then # only the log's owner may
        walrus cursor rm "$t/1"
        expect "$t: cursor rm" "0 66" "$(code_of walrus cursor rm "$t") $(code_of walrus cursor rm "$t")"
    fi
    expect "$t: trim" "4 2 2 2" "$(walrus trim --json "$t" -1 | jq .entries | xargs)"
}

both_limits() {
    local t=$1-limited value
    expect "$t: create" age:1h,bytes:1024 "$(walrus topic create --json --partitions 1 --retention 'bytes:1K, age:60min' "$t" | jq -r .retention)"
    walrus topic grow --partitions 2 "$t"
    expect "$t: new partition" age:1h,bytes:1024 "$(walrus topic info --json "$t/1" | jq -r .retention)"
    for value in age:1h,age:2h all,bytes:1 'age:1h,' age:1h,bytes:0 age:1h,bytes:1,bytes:2; do
        expect "$t: $value" 64 "$(code_of walrus topic config "$t" "retention=$value")"
    done
    for value in age:2h,bytes:5 age:3h; do
        walrus topic config "$t" "retention=$value"
        expect "$t: $value" "retention=$value" "$(walrus topic config "$t/1" | grep retention)"
    done
    walrus topic rm "$t"
}

grow_plain() {
    local t=$1-plain
    walrus topic create --retention all "$t"
    seq 3 | walrus produce "$t"
    walrus consume -n 1 "$t" >/dev/null
    expect "$t: grow" "3 3" "$(walrus topic grow --json --partitions 3 "$t" | jq -r '"\(.partitions) \(.entries)"')"
    echo 4 | walrus produce "$t/2"
    expect "$t: entries and cursor" "1 2 3, 2 3 4" "$(walrus cat "$t/0" | xargs), $(walrus consume "$t" | sorted)"
    expect "$t: settings" retention=all "$(walrus topic config "$t/2" | grep retention)"
    expect "$t: a partition cannot grow" 64 "$(code_of walrus topic grow --partitions 2 "$t/1")"
    walrus topic rm "$t"
}

# Files that were open before go on with partition 0, also in the middle of a job. "$@" runs after the growth.
files_outlast_growth() {
    local t=$1 job
    shift
    echo one >>"mnt/$t"
    exec 5>>"mnt/$t" 6<>"mnt/.work/$t"
    exec 7<"mnt/$t"
    read -r job <&6
    walrus topic grow --partitions 2 "$t"
    "$@"
    eventually test -d "mnt/$t"
    { echo two >&5 && echo ack >&6; } || fail "$t: a write failed"
    exec 5>&- 6>&-
    eventually has_lines 2 "mnt/$t/0"
    expect "$t: open files" "one, one two, two" "$job, $(xargs <&7), $(xargs <"mnt/.drain/$t/0")"
    exec 7<&-
    refused "Is a directory" bash -c "echo three >>mnt/$t"
}

waits_or_has_ended() { [ ! -s awaited ] || return 0; grep -q 'fuse\|request_wait' "/proc/$1/wchan"; }

# The worker waits for the first time after the growth.
worker_waits_after_growth() {
    local t=$1 worker job
    touch "mnt/$t"
    exec 6<>"mnt/.work/$t"
    walrus topic grow --partitions 2 "$t"
    rm -f awaited
    { read -r job <&6 && echo "$job"; } >awaited 2>&1 &
    worker=$!
    eventually waits_or_has_ended "$worker"
    eventually test -d "mnt/$t"
    echo late >>"mnt/$t/0"
    wait "$worker"
    expect "$t: a waiting worker" late "$(cat awaited)"
    exec 6<&-
}

# A directory takes no dead letters, so its growth would stop the group's queues.
dead_letter_topic_grows() {
    local t=$1-dead
    walrus topic create "$t"
    walrus group create "$1" --max-deliveries 1 --dead-letter "$t"
    refused "group '$1'" walrus topic grow --partitions 2 "$t"
    walrus group config "$1" --dead-letter "$t/0"
    walrus topic grow --partitions 2 "$t"
    refused "a partition itself" walrus topic grow --partitions 2 "$t/0"
    echo bad | walrus produce "$t-jobs"
    walrus consume --group "$1" --exec false "$t-jobs" 2>said
    expect "$t: the letter" bad "$(walrus cat "$t")"
    walrus group rm "$1"
}

change_and_remove() {
    local t=$1
    walrus topic config "$t" sync=each unfinished=drop
    expect "$t: grow" 6 "$(walrus topic grow --json --partitions 6 "$t" | jq .partitions)"
    expect "$t: settings" "sync=each retention=all framing=line unfinished=drop" "$(walrus topic config "$t/5" | xargs)"
    expect "$t: framing" "64 line" "$(code_of walrus topic config "$t" framing=nul) $(walrus topic config --json "$t/5" | jq -r .framing)"
    walrus topic config "$t/2" sync=none
    expect "$t: other settings" "$t/2" "$(walrus topic config "$t" 2>&1 >/dev/null | grep -o "$t/[0-9]")"
    expect "$t: shrink" 64 "$(code_of walrus topic grow --partitions 5 "$t")"
    expect "$t: rm of one" 64 "$(code_of walrus topic rm "$t/3")"
    walrus produce "$t/6" </dev/null 2>/dev/null && fail "$t: a stray name was created"
    expect "$t: still whole" "6 4" "$(walrus topic ls "$t" | wc -l) $(walrus cat "$t" | wc -l)"
    expect "$t: rm" "0 66" "$(code_of walrus topic rm "$t") $(code_of walrus topic info "$t")"
}

# Without a daemon, a command exits with 75 if a follower keeps the log for more than a second.
has_had_turn() { [ "$(code_of walrus "$@")" != 75 ]; }

# The followers run from before the topic grows until it is deleted.
follow_growth() {
    local t=$1 tail consumer
    walrus topic create "${@:2}" --retention all "$t"
    seq 2 | walrus produce "$t"
    rm -f tailed consumed
    "${WAY[@]}" tail -f "$t" >tailed 2>&1 &
    tail=$!
    eventually has_lines 2 tailed
    "${WAY[@]}" consume --follow "$t" >consumed 2>&1 &
    consumer=$!
    eventually has_lines 2 consumed
    eventually has_had_turn topic grow --partitions 3 "$t"
    seq 3 14 | walrus produce "$t/2"
    eventually has_lines 14 tailed && eventually has_lines 14 consumed
    expect "$t: followed" "$(seq 14 | xargs), $(seq 14 | xargs)" "$(sorted <tailed), $(sorted <consumed)"
    eventually has_had_turn topic rm "$t"
    wait "$tail"
    expect "$t: tail after the deletion" 66 $?
    wait "$consumer"
    expect "$t: consume after the deletion" 66 $?
}

everything() {
    produce_and_read "$1"
    consume_and_move "$1"
    change_and_remove "$1"
    both_limits "$1"
    grow_plain "$1"
}

set_count() { python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.walrus.partitions", sys.argv[2].encode())' "$@"; }

part_alone() {
    everything alone
    follow_growth alone --partitions 2
    follow_growth alone
    expect "counts" "64 64" "$(code_of walrus topic create --partitions 0 x) $(code_of walrus topic create --partitions 1025 x)"
}

can_kill_restore() { strace -o /dev/null true 2>/dev/null || leave_out "a killed restore needs strace"; }

# Leaves $1/0 restored, and $1-old/1 in undo.
kill_restore_as() {
    local request
    walrus topic create --partitions 2 "$1-old" >/dev/null
    echo kept >>"mnt/$1-old/1"
    rm -r "mnt/$1-old"
    for request in $(seq 50); do
        code_of strace -o /dev/null -e "inject=/^send:signal=KILL:when=$request" \
            ./walrus -D "$DATA" topic restore "$1-old" --as "$1" &>/dev/null
        [ "$(code_of ./walrus -D "$DATA" topic info "$1/0")" != 0 ] || break
    done
}

part_other_user() {
    if [ "$(id -u)" -ne 0 ] || ! command -v setpriv >/dev/null; then
        skip "needs root and setpriv, to be somebody else"
    fi
    start -o undo=1h,allow_other,transport=plain
    mkdir -m 777 mnt/shared
    WAY=(setpriv --reuid 4242 --regid 4242 --clear-groups ./walrus -D mnt)
    everything shared/other
    walrus topic create --partitions 2 -m 640 shared/own
    expect "owner and modes" "4242:750 4242:640" "$(stat -c %u:%a mnt/shared/own mnt/shared/own/1 | xargs)"
    ./walrus topic create --partitions 2 -m 666 ./mnt/shared/roots
    expect "another's topic" "77 77" "$(code_of walrus topic rm shared/roots) $(code_of walrus topic grow --partitions 3 shared/roots)"
    ./walrus topic create -m 666 ./mnt/shared/file
    expect "another's file" 77 "$(code_of walrus topic grow --partitions 3 shared/file)"
    can_kill_restore || return 0
    kill_restore_as shared/half
    refused "not restored yet" walrus produce shared/half/1 <<<early
    expect "growing ends a restore" "0 0 1" "$(code_of walrus topic grow --partitions 2 shared/half) $(cd mnt/shared/half && echo *)"
}

part_served() {
    start
    everything served
    produce_a_large_file large
}

part_remote() {
    WALRUS_TEST_REMOTE=1 start
    WAY=(./walrus -D "walrus://127.0.0.1:$(sed -n 's/.*listening for clients on [^ ]*:\([0-9]*\).*/\1/p' server)" --credential credential)
    everything remote
    files_outlast_growth distant true
    worker_waits_after_growth far-waiting
    walrus topic create --partitions 2 far
    seq 4 | walrus produce far
    refused "Operation not permitted" rm mnt/far/0
    rm -r mnt/far
    expect "undo after a remote mount" "far: restored with 4 entries" "$(walrus topic restore far)"
}

part_growth() {
    start -o transport=plain
    follow_growth served --partitions 2
    follow_growth served
    dead_letter_topic_grows served
    worker_waits_after_growth waiting
    files_outlast_growth opened true
    files_outlast_growth restarted ./walrus restart mnt

    # A name that can take no dead letters is refused as a setting.
    walrus topic create space/file
    for name in space space/file/x served-dead served-dead/1024 served-dead/x served-dead/1/0; do
        expect "letters to $name" "64 64" \
            "$(code_of walrus group create picky --dead-letter "$name") $(code_of walrus group config default --dead-letter "$name")"
        grep -q "cannot use '$name' as the dead-letter topic" said || fail "the reason for $name: $(cat said)"
    done
    walrus group create picky --dead-letter space/file || fail "a refusal left the group behind"
    for name in space/file/0 served-dead/2; do
        expect "letters to the future partition $name" 0 "$(code_of walrus group config picky --dead-letter "$name")"
        grep -q "dead letters cannot go to '$name' until" said || fail "the warning for $name: $(cat said)"
    done
    for name in served-dead/1 space/new/deep later; do
        expect "letters to $name" 0 "$(code_of walrus group config picky --dead-letter "$name")$(cat said)"
    done
    mkdir mnt/later
    walrus group config picky --job-timeout 1m || fail "the dead-letter topic stops a change of another setting"
    walrus group rm picky

    # A running producer notices growth. The input never pauses, because an idle producer opens its topic again.
    busy_input() { until [ -e enough ]; do echo x && sleep 0.02; done; }
    walrus topic create --partitions 1 growing
    busy_input | walrus produce growing &
    producers=($!)
    busy_input | walrus produce splitting &
    producers+=($!)
    eventually test -s mnt/growing/0 -a -s mnt/splitting
    walrus topic grow --partitions 2 growing
    walrus topic grow --partitions 2 splitting
    eventually test -s mnt/growing/1 -a -s mnt/splitting/1
    touch enough
    for producer in "${producers[@]}"; do wait "$producer" || fail "a producer failed when its topic grew"; done

    # A job that is given back for later is awaited in any partition.
    walrus topic create --partitions 3 jobs
    seq 3 | walrus produce jobs
    walrus consume --exec 'false' --max-deliveries 2 --backoff 50ms --dead-letter failed jobs 2>said
    expect "dead letters" "1 2 3" "$(sorted <mnt/failed)"
    expect "notes name the partition" 3 "$(grep -c '^walrus consume: jobs/[0-2]: entry 0 was moved' said)"
}

producers_spare_a_killed_restore() {
    kill_restore_as new
    refused "Stale file handle" dd if=/dev/null of=mnt/new/1 conv=excl
    refused "Stale file handle" tee -a mnt/new/1 <<<early
    explained "not restored yet"
    refused "not restored yet" walrus produce new/1 <<<early
    expect "the repeated restore" "new: restored with 1 entry" "$(walrus topic restore new-old --as new)"
    echo late >>mnt/new/1
    expect "its entries" "kept late" "$(xargs <mnt/new/1)"
}

part_mount() {
    start -o undo=1h
    walrus topic create plain
    mkdir mnt/orders
    set_count mnt/orders 4
    echo retention=age:1h,bytes:1M >mnt/.config/orders/3
    expect "both limits" "retention=age:1h,bytes:1048576 retention age:1h,bytes:1048576" \
        "$(grep -h '^retention[= ]' mnt/.config/orders/3 mnt/.stat/orders/3 | xargs)"
    echo x >>mnt/orders/3
    seq 2 >>mnt/orders/1
    expect "cat" "1 2 x" "$(cat mnt/orders/* | xargs)"
    expect ".drain" x "$(cat mnt/.drain/orders/3)"
    refused "Invalid argument" set_count mnt/orders 3
    refused "Invalid argument" set_count mnt/orders 5x
    set_count mnt/plain 2
    expect "a file becomes a directory" "0 1" "$(cd mnt/plain && echo *)"
    refused "Operation not permitted" touch mnt/orders/4
    refused "Operation not permitted" mkdir mnt/orders/sub
    explained "holds only the partitions 0 to 3"
    refused "Operation not permitted" rm mnt/orders/3
    refused "Operation not permitted" rm mnt/orders/*
    explained "cannot remove a single partition"
    refused "Directory not empty" rmdir mnt/orders
    refused "Directory not empty" rm -d mnt/orders
    explained "use rm -r"
    rm -ri mnt/orders 2>/dev/null < <(printf '%s\n' y y n y y y)
    expect "an rm that spares one partition" "0 1 2 3, 1 2 x" "$(cd mnt/orders && echo *), $(cat mnt/orders/* | xargs)"
    expect "rm -r" "0 gone" "$(code_of rm -r mnt/orders) $([ -e mnt/orders ] || echo gone)"
    touch mnt/orders
    rm mnt/orders || fail "cannot leave an empty topic of that name"
    expect "restore" "orders: restored with 3 entries" "$(walrus topic restore orders 2>note)"
    expect "the note on namesakes" 1 "$(grep -c '2 deleted topics had the name' note)"
    expect "after the restore" "4 1 2" "$(walrus topic info --json orders | jq .partitions) $(walrus consume orders | xargs)"
    rm -r mnt/orders
    expect "purge" "5 66" "$(walrus topic purge --json orders | jq .purged) $(code_of walrus topic restore orders)"

    for _ in older newer; do
        walrus topic create --partitions 2 twice >/dev/null
        find mnt/twice -delete # any program that has listed the partitions
    done
    walrus topic purge --id "$(walrus topic ls --deleted --json | jq -s 'map(.id) | max')"
    walrus topic restore twice >/dev/null 2>note
    expect "the notes on lost and older partitions" 2 "$(grep -c 'no longer kept 1\|still keeps older partitions' note)"
    if can_kill_restore; then
        producers_spare_a_killed_restore
    fi
}

WAY=(./walrus -D "$DATA")
declare -F "part_$1" >/dev/null || exit 99
"part_$1"
finish
