#!/bin/bash
# consume --output and --batch, and produce --id, beside a daemon: no line is lost, and none is stored twice.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA WALRUS
if is_root; then start -o retention=all,transport=plain,allow_other; else start -o retention=all,transport=plain; fi

program=("$WALRUS")
w() { "${program[@]}" "$@"; }
# fresh NAME COUNT: the jobs 1 to COUNT in the topic $in. $out does not exist yet.
fresh() {
    in=$1 out=$1-out
    rm -f began go
    seq "$2" | w produce "$in"
}
# stage CODE OPTION...: runs a worker from $in to $out, and compares its exit code.
stage() {
    w consume -g default --output "$out" "$in" "${@:2}" 2>said
    exited "$1" $?
}
exited() { expect "$in: exit code ($(cat said))" "$1" "$2"; }
# has RESULTS JOBS: the lines of $out, and the number of unfinished jobs.
has() {
    expect "$in: results" "$1" "$(w cat "$out" | xargs)"
    expect "$in: jobs" "$2" "$(w job ls --json "$in" | wc -l)"
}
said() { grep -qF -- "$1" said || fail "$in: wanted '$1', got: $(cat said)"; }
# waiting OPTION...: starts a worker, whose jobs print their input and then wait for the file `go`.
waiting() {
    "$WALRUS" consume -g default --output "$out" "$@" --exec 'cat; touch began; until [ -e go ]; do sleep 0.02; done' "$in" 2>said &
    worker=$!
    eventually test -e began
}
# resume CODE
resume() {
    touch go
    wait "$worker"
    exited "$1" $?
}

# ---- wrong flags change nothing ----
fresh flags 3
refused "need --exec" w consume -g default --output "$out" flags
refused "need --exec" w consume --batch 2 flags
for count in 0 2001 x; do refused "expected 1 to 2000" w consume --batch $count --exec cat flags; done
refused "cannot be combined with {}" w consume --batch 2 flags -- echo {}
for name in flags ./mnt/flags; do refused "the topic that is consumed" w consume --output $name --exec cat $name; done
refused "invalid topic name" w consume --output '' --exec cat flags
refused "missing" w consume -g default --output "$out" --exec cat missing
[ ! -e "mnt/$out" ] || fail "a refused command has created its output"
w topic create --framing write raw
refused "--batch needs --format" w consume --batch 2 --exec cat raw

# ---- lines, batches and -n ----
stage 0 -n 1 --exec 'printf "a\n\nb"'
expect "an empty line, and a last one without a newline" a,,b "$(paste -sd, "mnt/$out")"
fresh sizes 10
stage 0 --batch 4 -n 7 --exec 'cat >/dev/null; echo "$WALRUS_ENTRY_SEQUENCE+$WALRUS_ENTRY_COUNT"'
has "0+4 4+3" 3
fresh parallel 500
stage 0 --batch 7 -j 4 -n 400 -- cat
expect "-j with -n" "$(seq 400 | xargs)" "$(sort -n "mnt/$out" | xargs)"
in=zeros out=zeros-out
printf 'a\nb\0c\0' | w produce -0 zeros
stage 0 --batch 5 -- cat
expect "NUL framing" "3 1 " "$(w cat -f '%S ' "$out")"

# A batch ends before an entry that is cancelled or not due.
fresh gaps 4
echo 5 | w produce --delay 1h gaps
seq 6 7 | w produce gaps
w job cancel gaps 1 >/dev/null
stage 0 --batch 10 -- cat
has "1 3 4 6 7" 1

# ---- failures ----
picky='awk "{ print } \$0 == 6 { exit 1 }"'
fresh stops 9
stage 69 --batch 9 --exec "$picky"
has "1 2 3 4 5" 4
for limit in --retries=1 --max-deliveries=1 --max-deliveries=2; do
    fresh "bad${limit#-}" 9
    stage 0 --batch 9 --dead-letter "$in-dead" "$limit" --backoff 1ms --exec "$picky"
    has "1 2 3 4 5 7 8 9" 0
    expect "$in: dead letters" 6 "$(w cat "$in-dead")"
done
work_is_done() {
    w consume -g default --output "$out" --batch 4 --max-deliveries "$1" --dead-letter "$in-dead" "$in" \
        --exec 'awk "{ print } \$0 == 3 { exit 1 }" || { kill -9 $PPID; sleep 1000; }'
    [ -z "$(w job ls --json "$in")" ]
}
for limit in 1 2; do
    fresh "deadly$limit" 4
    eventually work_is_done $limit
    expect "$in: an entry that kills its worker" "1 2 4, 3" "$(sort "mnt/$out" | xargs), $(w cat "$in-dead")"
done
# The cancel ends the command, or comes just before its results. The rest of the batch comes again, and counts for -n then.
for rest in 'exec sleep 1000' true; do
    fresh "middle-${rest##* }" 4
    stage 0 -n 3 --batch 3 --exec "cat; [ -e go ] || { touch go; \"\$WALRUS\" job cancel $in 1 >&2; $rest; }"
    has "1 3 4" 0
done
fresh grep 3
stage 69 --batch 3 --exec 'grep x'
said 'grep -a PATTERN || [ $? = 1 ]'
stage 0 --batch 3 --exec 'grep x || [ $? = 1 ]'
has "" 0
fresh much 2
stage 69 -- seq 1048577
said "limit of 1048576 lines"
stage 69 -- yes
said "limit of 64 MiB"
has "" 2
stage 0 --batch 2 --exec 'while read -r _; do seq 600000; done'
expect "a batch with too much output is halved" "$({ seq 600000 && seq 600000; } | cksum)" "$(cksum <"mnt/$out")"
echo 1 | w -D alone produce much
w -D alone consume --output many much -- seq 5000
expect "many results without a daemon" 5000 "$(w -D alone cat many | wc -l)"

# ---- output that is cut short is not stored, even if the command exits with 0 ----
fresh child 2
stage 0 -n 1 --exec '(while [ -L /proc/$$/fd/1 ]; do sleep 0.02; done; echo late) & echo early'
stage 69 --job-timeout 100ms --exec 'echo part; sleep 1000 &'
said "did not finish within"
has "early late" 1
for signal in INT TERM; do
    fresh "signal$signal" 3
    env --default-signal=INT "$WALRUS" consume -g default --output "$out" --batch 2 --stop-timeout 1ms "$in" \
        --exec 'trap "exit 0" INT TERM; echo part; touch began; while :; do sleep 0.02; done' 2>said &
    eventually test -e began
    kill "-$signal" $!
    wait $!
    has "" 3
done
# Ctrl-C reaches both, and the command can be gone before the worker looks.
fresh interrupted 3
env --default-signal=INT "$WALRUS" consume -g default --output "$out" --exec 'echo part; kill -INT $PPID' "$in" 2>said &
wait $!
has "" 3

# ---- the operator interferes ----
fresh rewound 3
waiting --batch 3
w cursor set "$in" 0 >/dev/null 2>&1
resume 0
has "1 2 3" 0
for job in 0 1; do
    fresh "cancelled$job" 3
    waiting --batch 3
    w job cancel "$in" $job >/dev/null
    resume 0
    has "$((2 - job)) 3" 0
done
fresh restarted 3
waiting --batch 2
w restart "$MNT" >/dev/null 2>&1 || fail restart
resume 0
has "1 2 3" 0
fresh deleted 3
waiting --max-deliveries 1 --dead-letter dead
w topic rm "$out" >/dev/null
resume 66
stage 0 --max-deliveries 1 --dead-letter dead -- cat
has "1 2 3" 0
fresh renamed 3
waiting
w topic rename "$out" moved >/dev/null
resume 66
stage 0 -- cat
has "1 2 3" 0
fresh split 4
waiting
w topic grow --partitions 2 "$out"
resume 0
expect "a split output" "1 2 3 4" "$(w cat "$out" | sort | xargs)"

# ---- partitions and ordered groups ----
in=parts out=parts-out
w topic create --partitions 3 parts
w topic create --partitions 4 --unique 1h "$out"
seq 300 | w produce parts
stage 0 --batch 20 --exec 'sed "s/.*\(.\)$/\1/"'
expect "equal results meet in one partition" "$(seq 0 9 | xargs)" "$(w cat "$out" | sort | xargs)"
in=keyed out=keyed-out
w group create turns --ordered
seq 40 | awk '{ print $0 % 3 ":" $0 }' | w produce --key-separator : keyed
stage 0 -g turns --batch 5 -j 3 -f '%k %s\n' -- cat
expect "the order of each key" "$(w cat -f '%k %s\n' keyed | sort -s -k1,1)" "$(sort -s -k1,1 "mnt/$out")"

# ---- produce --id ----
for id in '' $'a\tb'; do refused "invalid value for --id" w produce --id "$id" flags </dev/null; done
w topic create --unique 1h cut
printf 'a\nb' | w produce --id cut cut 2>said
exited 65 $?
expect "a line that may be cut" a "$(w cat cut)"
for count in 1 3; do
    in=ids$count
    if [ $count = 1 ]; then w topic create --unique 1h "$in"; else w topic create --unique 1h --partitions $count "$in"; fi
    printf 'x\nx\n' | w produce --id run "$in"
    expect "a longer second run" '[2,2]' \
        "$(printf 'x\nx\nx\ny\n' | w produce --json --id run "$in" | jq -c '[.entries, .repeats]')"
    echo z | w produce --id run "$in" 2>said
    said "left out 1 repeat"
    expect "$in" "x x x y" "$(w cat "$in" | sort | xargs)"
    expect "$in: the sums" '[3600000,4,3]' "$(w topic info --json "$in" | jq -c '[.unique_ms, .unique_ids, .repeats]')"
done
expect "a batch of repeats" '[0,null,1]' \
    "$(printf '@header\twalrus.id=run\nids1\tx\n' | w batch --json | jq -c '[.entries, .first_sequence, .repeats]')"
w topic grow --partitions 4 ids3 2>said
said "now go to another partition"

# ---- a successor does not overtake the batch of a killed worker, whose guard is slow to give it back ----
fresh heir 4
"$WALRUS" consume -g default --batch 2 --output "$out" --exec 'touch began; exec sleep 600' "$in" &
killed=$!
eventually test -e began
eventually pgrep -P $killed -x job-guard >/dev/null
guard=$(pgrep -P $killed -x job-guard)
kill -STOP "$guard"
kill -9 $killed
wait $killed 2>/dev/null
"$WALRUS" consume -g default --batch 2 --output "$out" "$in" -- cat 2>said &
heir=$!
is_waiting() { [ "$(w group describe --json default | jq "select(.topic == \"$in\").workers")" = 2 ]; }
eventually is_waiting
kill -CONT "$guard"
wait $heir
exited 0 $?
has "1 2 3 4" 0

# ---- a user who has only the mount ----
if is_root || leave_out "another user needs root"; then
    chmod 755 "$WORK"
    cp "$(command -v "$WALRUS")" walrus
    fresh guest 3
    w topic create --unique 1h "$out"
    chmod 666 mnt/guest
    program=(setpriv --reuid 4711 --regid 4711 --clear-groups ./walrus -D mnt)
    stage 77 --batch 2 -- cat
    has "" 3
    chmod 666 "mnt/$out"
    stage 0 --batch 2 -- cat
    expect "repeats through the mount" '[1,1]' "$(seq 3 4 | w produce --json "$out" | jq -c '[.entries, .repeats]')"
    has "1 2 3 4" 0
    program=("$WALRUS")
fi

# ---- an output that is full is not the job's fault ----
stop
start -o retention=all,topic_bytes_max=2M
fresh full 1
stage 74 --max-deliveries 1 --dead-letter dead --exec 'head -c 8M /dev/zero'
stage 0 --max-deliveries 1 --dead-letter dead -- cat
has 1 0
finish
