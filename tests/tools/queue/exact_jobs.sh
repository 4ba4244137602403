#!/bin/bash
# A job is acknowledged only for what was really done.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start -o retention=all,transport=plain

w() { "$WALRUS" "$@"; }
# fresh NAME COUNT: the jobs 1 to COUNT in the topic $in. $out does not exist yet.
fresh() {
    in=$1 out=$1-out
    rm -f began
    seq "$2" | w produce "$in"
}
# stage CODE OPTION...: runs a worker from $in to $out, and compares its exit code.
stage() {
    w consume -g default --output "$out" "$in" "${@:2}" 2>said
    expect "$in: exit code" "$1" $?
}
said() { expect "$in: lines with '$1' in: $(cat said)" 1 "$(grep -cF -- "$1" said)"; }
was_silent() { expect "$in: messages" "" "$(cat said)"; }
has_jobs() { expect "$in: jobs" "$1" "$(w job ls --json "$in" | wc -l)"; }

# ---- the advised grep keeps the lines around binary data ----
fresh advice 1
stage 69 --exec 'grep x'
advice=$(sed -n "s/.*write --exec '\(.*\)'/\1/p" said)
in=zeros out=zeros-out
printf 'x 1\ncut\0\0\0\0\0\0\0\0\0\nx \377\nx \0\n' >>mnt/zeros
LC_ALL=C.UTF-8 stage 0 --batch 9 --exec "${advice/PATTERN/x}"
same "$advice" <(printf 'x 1\nx \377\nx \0\n') "mnt/$out"

# ---- a batch that is not read to its end ----
for kind in pipe file; do
    fresh "unread-$kind" 9
    for command in 'read -r job; echo "$job"' 'echo none'; do
        stage 69 --batch 3 --stdin $kind --dead-letter dead --exec "$command"
        said "without reading all entries"
        expect "$in: results" "" "$(cat "mnt/$out")"
        has_jobs 9
    done
    stage 0 --batch 3 --stdin $kind --exec 'read -r job; echo "$job" && cat >/dev/null'
    expect "$in: ignoring the rest on purpose" "1 4 7" "$(xargs <"mnt/$out")"
    has_jobs 0
    for command in cat 'cat /dev/stdin'; do
        fresh "read-$kind-${#command}" 9
        stage 0 --batch 3 --stdin $kind --exec "$command"
        was_silent
    done
done
fresh buffered 9
for command in 'head -n 1' "python3 -c 'print(input())'" 'sed 1q'; do
    stage 69 --batch 3 --exec "$command"
    said "without reading all entries"
    has_jobs 9
done
stage 0 --batch 3 --exec 'head -n "$WALRUS_ENTRY_COUNT"'
same "$in" <(seq 9) "mnt/$out"
in=large out=large-out
head -c 3M /dev/zero | tr '\0' x | fold -w 4000 | w produce large
stage 69 --batch 2000 --exec 'head -n 1'
said "without reading all entries"
fresh single 20
stage 0 --exec true
was_silent

# ---- output is stored as it was printed, or not at all ----
fresh packed 3000
stage 69 --batch 2000 --dead-letter dead -- gzip
said "run \`walrus topic config $out framing=write\`"
has_jobs 3000
w topic config "$out" framing=write >/dev/null
stage 0 --batch 2000 -- gzip
same "$in" <(seq 3000) <(zcat <"mnt/$out")
expect "$in: one entry for each batch" 2 "$(w topic info --json "$out" | jq .next_sequence)"
seq 3000 | gzip | tail -c +11 >noise
fresh noisy 2
stage 0 --dead-letter noisy-dead --exec 'read -r n; [ $n = 1 ] && cat noise || printf text'
expect "$in: only the job with binary output fails" "text, 1" "$(cat "mnt/$out"), $(cat mnt/noisy-dead)"
fresh documents 1
w topic create --framing write "$out"
stage 0 --exec 'printf "a\n\nbc"'
expect "$in: lines keep their newlines" $'a\n|\n|bc|' "$(w cat -f '%s|' "$out")"

# ---- without -g, each filter has its own group ----
# filter CODE OUTPUT OPTION...
filter() {
    w consume --output "$2" "$in" "${@:3}" -- cat 2>said
    expect "$in to $2: exit code" "$1" $?
}
has_results() { expect "$in: results in $1" "$2" "$(w cat "$1" | sort -n | xargs)"; }
fresh shared 4
filter 0 first -n 1
w consume -n 2 shared >/dev/null
for output in first second; do
    filter 0 $output
    was_silent
    has_results $output "1 2 3 4"
done
has_jobs 2
expect "a pipe between the same topics continues there" "" "$(w pipe shared second cat 2>&1)"
has_results second "1 2 3 4"
refused "needs a group" w consume --output first shared single -- cat

# A new filter gets every job, whatever the group `default` has taken. If that may repeat results, the user must say so.
fresh older 4
filter 0 "$out" -g default -n 2
filter 64 "$out"
has_results "$out" "1 2"
w group create "pipe:$in:$out"
filter 0 "$out"
was_silent
has_results "$out" "1 1 2 2 3 4"

# ---- a killed batch keeps its place under a backoff, also if the log dies with the worker ----
w group create patient --backoff 1h --max-deliveries 3 --dead-letter dead
keeps_order() {
    fresh "$1" 6
    "$WALRUS" consume -g patient --batch 3 --output "$out" --exec 'touch began; exec sleep 600' "$in" &
    eventually test -e began
    { kill -9 $! && wait $!; } 2>/dev/null
    eventually w topic info "$in"
    stage 0 -g patient --batch 3 -- cat
    expect "$in: results" "1 2 3 4 5 6" "$(w cat "$out" | xargs)"
}
keeps_order served
stop
keeps_order alone
start -o retention=all,transport=plain

# ---- with -j, the jobs of several partitions have equal sequences, and each must end once ----
in=parts out=parts-out
w topic create --partitions 4 parts
for part in 0 1 2 3; do seq $((part * 50 + 1)) $((part * 50 + 50)) >>mnt/parts/$part; done
stage 0 -j 8 --dead-letter parts-dead --exec 'read -r n; [ $((n % 7)) != 0 ] || { sleep 0.05; exit 1; }; echo $n'
same "$in: results" <(seq 200 | awk '$0 % 7') <(sort -n "mnt/$out")
same "$in: dead letters" <(seq 7 7 200) <(sort -n mnt/parts-dead)

# ---- a job costs the worker's main thread few system calls; waits do not count, because they depend on time ----
count_calls() {
    fresh "counted$1" "$1"
    ASAN_OPTIONS=detect_leaks=0 setsid -w strace -o trace "$WALRUS" consume --exec true "$in"
    grep -cE '^(sendmsg|openat|close|fcntl|pipe2|memfd_create|getpid|write|poll\(.*POLLRDHUP)' trace
}
if strace -o /dev/null true 2>/dev/null || leave_out "counting calls needs strace"; then
    calls=$((($(count_calls 150) - $(count_calls 50)) / 100))
    [ "$calls" -le 12 ] || fail "a job takes $calls system calls"
fi
finish
