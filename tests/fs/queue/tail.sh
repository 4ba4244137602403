#!/bin/bash
# tail -f and tail -F on each view. The arguments are the tails to try, such as "busybox tail".
# The tails of one step run side by side, each on its own topic, because some cannot poll more than once a second.
# shellcheck disable=SC2317 # `each` and `eventually` call the functions
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
for tail; do
    command -v "${tail%% *}" >/dev/null || skip "no $tail"
done
setup
start -o transport="${WALRUS_TEST_TRANSPORT:-plain}"
cd "$WORK" || exit 99
mkdir mnt/ns mnt/.consume/@g
tails=("$@")
declare -A pids

# each FUNCTION ARGUMENT...: calls it for each tail, with $tail and a topic $t of its own.
each() {
    local number
    for number in "${!tails[@]}"; do
        tail=${tails[number]} t=ns/$step-$number
        "$@"
    done
}

# follow FILE OPTION...: starts $tail. Its output goes to a file that is named after $t.
follow() {
    # shellcheck disable=SC2086
    $tail "${@:2}" "mnt/$1" >"${t#*/}.out" 2>"${t#*/}.err" &
    pids[$t]=$!
}

append() { seq "$@" | "$WALRUS" produce -D mnt "$t"; } # not through the file, so the kernel raises no event itself
printed() { eventually prints "$1" cat "${t#*/}.out" || echo "$tail printed: $(xargs <"${t#*/}.out")" >&2; }
stop_tail() { kill "${pids[$t]}" && wait "${pids[$t]}"; }
has_opened() { readlink "/proc/${pids[$t]}"/fd/* | grep -q "/$t"; }

ends_quietly() {
    stop_tail
    expect "$tail on $t: complaints" "" "$(<"${t#*/}.err")"
}

# for_rows FUNCTION: calls it for each tail and each of these files.
rows=(".consume -f" ".consume -F" ".consume -n 0 -f" ".consume -c 3 -f" ".drain -f" ".drain -n +1 -F" ".drain/@g -n 2 -f")
for_rows() {
    local number row
    for number in "${!rows[@]}"; do
        read -ra row <<<"${rows[number]}"
        step=takes$number
        each "$1" "${row[@]}"
    done
}

# ---- It prints each entry that it consumes, whatever -n says, also across a restart.
begin_consuming() { append 30 && follow "$1/$t" "${@:2}"; }
got_old_entries() { printed "$(seq -s ' ' 30)" && append 31 33; }
got_new_entries() { printed "$(seq -s ' ' 33)"; }
append_last() { append 34 34; }
end_consuming() {
    local group=
    [[ $1 != *@g ]] || group=@g/
    printed "$(seq -s ' ' 34)"
    expect "$tail on $t: the cursor" 34 "$(<"mnt/.cursor/$group$t")"
    ends_quietly
}
for_rows begin_consuming
for_rows got_old_entries
for_rows got_new_entries
is_uring_twin || "$WALRUS" restart mnt >/dev/null || fail "the restart"
for_rows append_last
for_rows end_consuming

# ---- The other views show new entries, and consume nothing.
rows=(". -n 1 -f" ".absolute -n 1 -F" ".peek -n 1 -f" ".peek -n 1 -F")
begin_reading() { t=$t-read && append 3 && follow "$1/$t" "${@:2}"; }
got_last_entry() { t=$t-read && printed 3 && append 4 5; }
end_reading() {
    t=$t-read
    printed "3 4 5"
    expect "$tail on $t: the cursor" 0 "$(<"mnt/.cursor/$t")"
    ends_quietly
}
for_rows begin_reading
for_rows got_last_entry
for_rows end_reading

step=follow
each append 3
begin_follow() { follow ".follow/$t" -f; }
append_once_open() { eventually has_opened && append 4 5; }
each begin_follow
each append_once_open
each printed "4 5"
each append 6 6
each printed "4 5 6"
each ends_quietly

step=records
begin_records() { append 2 && follow ".records/$t" -n 1 -f; }
got_records() { eventually prints "$1" jq -r .data "${t#*/}.out"; }
each begin_records
each got_records 2
each append 3 4
each got_records "2 3 4"
each ends_quietly

step=errors
begin_errors() { append 1 && follow .walrus/errors -n 1 -f; }
cause_error() { truncate -s 0 "mnt/$1" 2>/dev/null; }
got_errors() { eventually prints "$1" grep -o 'error-[0-9]' "${t#*/}.out"; }
echo x | tee mnt/error-{1,2,3} >/dev/null
cause_error error-1
each begin_errors
each got_errors error-1
cause_error error-2
each got_errors "error-1 error-2"
cause_error error-3
each got_errors "error-1 error-2 error-3"
each ends_quietly

# ---- Entries also come without an append, and a long one comes whole.
step=back
begin_queue() { follow ".consume/$t" -f; }
rewind() { echo start >"mnt/.cursor/$t"; }
append_long() { printf '%0300000d\nend\n' 0 >>"mnt/$t"; }
got_long() { eventually prints "1 1 1 1 300000 3" awk '{ print length }' "${t#*/}.out"; }
each append 2
each begin_queue
each printed "1 2"
each rewind
each printed "1 2 1 2"
each append_long
each got_long
each ends_quietly

# ---- A tail whose output is blocked does not empty the queue. Nor does it disturb the size that others see.
step=blocked
begin_blocked() {
    seq -f '%01000.0f' 600 >>"mnt/$t"
    mkfifo "${t#*/}.out"
    exec {reader}<>"${t#*/}.out"
    follow ".drain/$t" -f
    eventually grep -q 'pipe_write' "/proc/${pids[$t]}/wchan"
    [ "$(<"mnt/.cursor/$t")" -le 400 ] || fail "$tail has consumed $(<"mnt/.cursor/$t") entries for a full pipe"
    expect "$tail: the size for others" 0 "$(stat -c %s "mnt/.drain/$t")"
    expect "$tail: the whole queue" "$(seq -f '%01000.0f' 600 | cksum)" "$(timeout "$PATIENCE" head -n 600 <&"$reader" | cksum)"
    ends_quietly
    exec {reader}<&-
}
each begin_blocked

# ---- .stat says what a tail has taken that dies with entries in its buffer.
step=dying
begin_full() {
    append -f '%01000.0f' "$1"
    mkfifo "${t#*/}.out"
    exec {reader}<>"${t#*/}.out"
    dd if=/dev/zero of="${t#*/}.out" oflag=nonblock bs=4096 2>/dev/null
    follow ".consume/$t" -f
    eventually grep -q 'pipe_write' "/proc/${pids[$t]}/wchan"
    stop_tail
    expect "$tail in .stat" 1 "$(grep -c '^reader.0 first=0 ' "mnt/.stat/$t")"
    exec {reader}<&-
}
each begin_full 5 # more than the output buffer of GNU's tail, and less than the input buffer of busybox's

# ---- A tail whose pipe is closed takes no more.
step=closed
has_exited() { process_has_exited "${pids[$t]}"; }
feed_until_exit() { has_exited || ! append 1; }
close_pipe() {
    append 3
    mkfifo "${t#*/}.out"
    follow ".consume/$t" -f
    head -n 1 "${t#*/}.out" >/dev/null
    if [[ $tail = tail* ]]; then
        eventually has_exited # it notices without a write
    else
        eventually feed_until_exit
    fi
}
each close_pipe

# ---- tail -F follows the topic that has the name after a rotation.
step=rotated
begin_rotation() { append 1 && follow "$t" -F -s "$([[ $tail = busybox* ]] && echo 1 || echo 0.1)"; }
rotate() { mv "mnt/$t" "mnt/$t.1" && echo 3 >>"mnt/$t"; }
each begin_rotation
each printed 1
each append 2 2
each printed "1 2"
each rotate
each printed "1 2 3"
each append 4 4
each printed "1 2 3 4"
each stop_tail

# ---- uutils holds back what it reads. It prints that before a read fails, and when the queue is slow.
has_consumed() { [ "$(<"mnt/.cursor/@held/$t")" -gt 0 ]; }
begin_holding() {
    mkdir mnt/.consume/@held
    append 40000 # less than the 256 KiB that end a round
    follow ".consume/@held/$t" -f
    eventually has_consumed
    freeze "${pids[$t]}"
    consumed=$(<"mnt/.cursor/@held/$t")
}
prints_before_an_error() {
    begin_holding
    "$WALRUS" group rm -D mnt held
    kill -CONT "${pids[$t]}"
    eventually has_lines "$consumed" "${t#*/}.out"
    stop_tail 2>/dev/null # it may have met the error
}
prints_each_second() {
    begin_holding
    sleep 1 # the longest time of a round
    kill -CONT "${pids[$t]}"
    eventually has_lines 1 "${t#*/}.out"
    [ "$consumed" -gt 20000 ] || ! has_lines 40000 "${t#*/}.out" || fail "$tail has waited for the end of the queue"
    stop_tail
}
if [ "$1" = "coreutils tail" ]; then
    step=failing each prints_before_an_error
    step=slow each prints_each_second
fi

# ---- Without -f, tail reads a queue to its end, as before.
step=once
prints_last() {
    append 5
    # shellcheck disable=SC2086
    expect "$tail without -f" "4 5" "$($tail -n 2 "mnt/.drain/$t" | xargs)"
}
each prints_last

# ---- A rename or a deletion that raises no event, as one on another node or behind a control file.
[ "$1" != "coreutils tail" ] || tails=() # it depends on those events, and does not follow its standard input either
often() { [[ $tail = busybox* ]] || echo -s 0.1; }
rename_elsewhere() { "$WALRUS" topic rename -D "$DATA" "$t" "$1" >/dev/null || fail "the rename of $t"; }
# shellcheck disable=SC2046
begin_moving() { t=$t-$name && append 2 && follow "$1/$t" "$2" $(often); }
got_two() { t=$t-$name && printed "1 2"; }

# tail -F goes on with a new topic of the same name, even if that is larger.
name=anew rows=(".consume -F")
replace() { t=$t-$name && "$WALRUS" topic rm -D "$DATA" "$t" >/dev/null && append 3 9; }
got_replaced() { t=$t-$name && printed "$(seq -s ' ' 9)" && append 10 10; }
end_replaced() { t=$t-$name && printed "$(seq -s ' ' 10)" && stop_tail; }
for_rows begin_moving
for_rows got_two
for_rows replace
for_rows got_replaced
for_rows end_replaced

name=aside rows=(".consume -F")
move_aside() { t=$t-$name && rename_elsewhere "$t.1" && append 3 9; }
for_rows begin_moving
for_rows got_two
is_uring_twin || "$WALRUS" restart mnt >/dev/null || fail "the restart"
for_rows move_aside
for_rows got_replaced
for_rows end_replaced

# tail -f stays with the topic, also once another has its name.
name=moved rows=(". -f")
move_away() { t=$t-$name && rename_elsewhere "${t#*/}" && t=${t#*/} append 3 3; }
take_name() {
    t=$t-$name
    printed "1 2 3"
    [ ! -e "mnt/$1/$t" ] || fail "$1/$t is still there"
    echo x | "$WALRUS" produce -D mnt "$t"
    t=${t#*/} append 4 4
}
end_moved() { t=$t-$name && printed "1 2 3 4" && ends_quietly; }
for_rows begin_moving
for_rows got_two
for_rows move_away
for_rows take_name
for_rows end_moved

# A consuming file stays with the name instead.
name=left rows=(".consume -f")
reuse_name() { t=$t-$name && echo x | "$WALRUS" produce -D mnt "$t"; }
end_left() { t=$t-$name && printed "1 2 x" && stop_tail; }
for_rows begin_moving
for_rows got_two
for_rows move_away
for_rows reuse_name
for_rows end_left

# ---- It inherits a descriptor that has been read, in the same process too. With these options it does not seek.
begin_inherited() {
    t=$t-inherited
    append 5
    # shellcheck disable=SC2086
    (read -r && exec $tail "$@" -f) <"mnt/.consume/$t" >"${t#*/}.out" 2>"${t#*/}.err" &
    pids[$t]=$!
}
rows=("-c 3" "-n +3")
end_inherited() { t=$t-inherited && printed "2 3 4 5" && ends_quietly; }
for_rows begin_inherited
for_rows end_inherited

# ---- The daemon knows the other commands inside busybox as it knows its tail.
if [[ $* == *busybox* ]]; then
    seq 3 >>mnt/kept
    echo other >other
    refused "Operation not permitted" busybox cp -f other mnt/kept
    busybox mv mnt/kept moved || fail "busybox cannot move a topic away"
    expect "the topic that busybox has moved" "1 2 3" "$(xargs <moved)"
fi

cd / && finish
