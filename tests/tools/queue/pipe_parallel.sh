#!/bin/bash
# walrus pipe -j and --coprocess: the order of the results, and how often the command gets each line.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the filter expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA WALRUS
start -o transport=plain

w() { "$WALRUS" "$@"; }
# fresh NAME COUNT: the lines 1 to COUNT in the topic $in. $out does not exist yet.
fresh() {
    in=$1 out=$1-out group=pipe:$1:$1-out
    rm -f began go starts bill; : >bill
    w topic create --retention all "$in"
    seq "$2" | w produce "$in"
}
# piped CODE ARGUMENT...
piped() {
    w pipe "${@:2}" 2>said
    local code=$?
    expect "${*:2}: exit code ($(cat said))" "$1" $code
}
said() { grep -qF -- "$1" said || fail "$in: wanted '$1', got: $(cat said)"; }
has() { expect "$in: results" "$1" "$(w cat "$out" | xargs)"; }
is() { [ "$(w cat "$out" 2>/dev/null | xargs)" = "$1" ]; }
billed() { expect "$in: lines that the command got" "$1" "$(sort -n bill | xargs)"; }
has_children() { [ "$(pgrep -c -P "$1")" = "$2" ]; }
has_billed() { [ "$(wc -l <bill)" -ge "$1" ]; }
stopped() {
    kill "$1"
    wait "$1"
}

fresh usage 1
piped 64 -j 2 --state usage usage-out cat
piped 64 --coprocess --state usage usage-out cat
piped 64 --coprocess --follow --tick 1s usage usage-out cat
piped 64 -j 2 usage usage-out sort

# Each line of a coprocess has its own time, and the pipe holds the batch for as long as answers come. The log's
# deadline is 10 s after the timeout, so this runs beside the other checks.
fresh steady 70
"$WALRUS" pipe --coprocess --job-timeout 4s --kill-after 100ms steady steady-out \
    sh -c 'echo start >&2; while read -r n; do sleep 0.25; echo $n; done' 2>steady.said &
steady=$!

# ---- -j ----
# Line 1 ends only after the other commands have run, so they run beside it.
late=(sh -c 'read -r n; echo $n >>bill; [ $n != 1 ] || until [ -e go ]; do sleep 0.02; done; [ ! -e "bad$n" ] && echo $n')
fresh order 40
"$WALRUS" pipe -j 3 --batch 1 order order-out "${late[@]}" &
eventually has_billed 12
[ "$(wc -l <bill)" -le 16 ] || fail "too many results wait for the first"
has ""
touch go
wait $! || fail "the order: exit code $?"
has "$(seq 40 | xargs)"
billed "$(seq 40 | xargs)"

fresh large 300000
piped 0 -j 4 large large-out sed 's/$/!/'
same "many lines" <(seq -f '%.0f!' 300000) mnt/large-out

# What has succeeded beside a failure does not run again: with a dead letter, after an exit, or after a signal.
for way in letter exit signal; do
    fresh $way 8
    touch bad1
    options=(-j 2 --batch 1)
    [ $way != letter ] || options+=(--dead-letter dead)
    "$WALRUS" pipe "${options[@]}" $way $way-out "${late[@]}" 2>said &
    eventually has_billed 8
    # The command of line 8 has been reaped once the pipe has only its guard and the first command.
    eventually has_children $! 2
    if [ $way = signal ]; then kill $!; else touch go; fi
    wait $!
    code=$?
    rm bad1
    if [ $way = letter ]; then
        expect "a dead letter" "0 1" "$code $(cat mnt/dead)"
        has "$(seq 2 8 | xargs)"
        billed "$(seq 8 | xargs)"
    else
        has ""
        touch go
        piped 0 "${options[@]}" $way $way-out "${late[@]}"
        has "$(seq 8 | xargs)"
        billed "1 $(seq 8 | xargs)"
        expect "what is kept at the end" "" "$(cat "mnt/$group.kept")"
    fi
done

# Batches of the pipe's own size are cut differently in the next run.
fresh sized 5000
touch bad
picky=(sh -c 'while read -r n; do echo $n >>bill; [ $n != 1500 ] || [ ! -e bad ] || exit 1; echo $n; done')
piped 69 -j 4 --each-line sized sized-out "${picky[@]}"
rm bad
piped 0 -j 4 --each-line sized sized-out "${picky[@]}"
same "results after a failure" <(seq 5000) mnt/sized-out
expect "the last line that was repeated" 1500 "$(sort -n bill | uniq -d | tail -n 1)"

# Another command does not get the results of the last one.
fresh other 4
touch bad1
"$WALRUS" pipe -j 2 --batch 1 other other-out "${late[@]}" 2>said &
eventually has_billed 4
touch go
wait $!
rm bad1
piped 0 -j 2 other other-out sed s/^/new/
has "new1 new2 new3 new4"

# Nor does the same command, if it now gets other text for those entries.
fresh reworded 4
touch bad1
"$WALRUS" pipe -j 2 --batch 1 reworded reworded-out "${late[@]}" 2>said &
eventually has_billed 4
touch go
wait $!
rm bad1
piped 0 -j 2 --batch 1 -f 'x%s\n' reworded reworded-out "${late[@]}"
has "x1 x2 x3 x4"

# ---- a forgotten -g repeats nothing, and a second filter can still start ----
for filter in "consume --exec cat --output consume-out consume" "pipe pipe pipe-out cat"; do
    read -r command words <<<"$filter"
    read -ra words <<<"$words"
    fresh "$command" 2
    w group create "named-$command"
    w "$command" -g "named-$command" "${words[@]}"
    w "$command" "${words[@]}" 2>said
    expect "$command without its -g" 64 $?
    said "add -g named-$command"
    has "1 2"
    w group create "$group"
    w "$command" "${words[@]}"
    has "1 2 1 2"
done
w consume --exec cat --output elsewhere consume || fail "a filter into a new topic"
piped 0 pipe elsewhere cat
fresh shipped 2
w group create --reader shipper
w consume -g shipper -n 1 shipped >/dev/null
w consume --exec cat --output elsewhere shipped || fail "a second input of a topic, beside a reader"

# ---- --coprocess ----
cat >answer <<'END'
#!/bin/sh
echo start >>starts
while read -r n; do
    echo "$n" >>bill
    case $n in
    die) exit 3 ;;
    hang) sleep 1000 ;;
    wait) until [ -e go ]; do sleep 0.02; done; echo waited ;;
    last) echo last; exit ;;
    twice) printf 'one\ntwo\n' ;;
    skip) echo ;;
    *) echo "$n" ;;
    esac
done
END
chmod +x answer
starts() { expect "$in: starts" "$1" "$(wc -l <starts)"; }

fresh once 3000
piped 0 --coprocess once once-out ./answer
same "a coprocess" <(seq 3000) mnt/once-out
starts 1
fresh several 3000
piped 0 --coprocess -j 3 several several-out ./answer
same "three of them" <(seq 3000) mnt/several-out
starts 3
billed "$(seq 3000 | xargs)"

fresh dying 0
printf '%s\n' die 1 skip 2 die 3 >>mnt/dying
piped 0 --coprocess --retries 1 --backoff 1ms --dead-letter died dying dying-out ./answer
has "1 2 3"
expect "the lines that have killed it" "die die" "$(xargs <mnt/died)"
expect "only they are repeated" "die die 1 skip 2 die die 3" "$(xargs <bill)"
fresh stopping 2
printf '%s\n' die 3 >>mnt/stopping
piped 69 --coprocess stopping stopping-out ./answer
has "1 2"
fresh hanging 1
printf '%s\n' hang 2 >>mnt/hanging
piped 0 --coprocess --job-timeout 3s --dead-letter hung hanging hanging-out ./answer
has "1 2"
expect "the line that has taken too long" hang "$(cat mnt/hung)"

# Answers are stored while later lines are open. A process that ends between two lines makes none fail.
fresh early 1
printf '%s\n' wait last >>mnt/early
"$WALRUS" pipe --follow --coprocess early early-out ./answer &
eventually is 1
touch go
eventually is "1 waited last"
echo 3 >>mnt/early
eventually is "1 waited last 3"
stopped $!
starts 2

fresh excess 0
echo twice >>mnt/excess
piped 69 --coprocess --dead-letter wrong excess excess-out ./answer
said "answers none"
piped 69 --coprocess --dead-letter wrong excess excess-out sh -c 'echo loading; sleep 1000'
piped 69 --coprocess --dead-letter wrong excess excess-out false
said "has not read any input"
piped 69 --coprocess -f '%s\n\n' excess excess-out cat
said "exactly one line"
expect "what these have stored" "" "$(cat mnt/excess-out mnt/wrong 2>/dev/null)"

# A greeting must not pass for the first answer, whether it is flushed at once or with that answer.
fresh greeted 2
piped 69 --coprocess greeted greeted-out sh -c 'echo loading; while read -r n; do sleep 0.5; echo $n; done'
has ""
fresh unflushed 2
piped 69 --coprocess unflushed unflushed-out sh -c 'read -r n; printf "loading\n%s\n" $n; sleep 0.5; cat'
has ""
# An extra line in mid-stream shifts no stored result, however slow the answers are and however the input is read.
for reader in sh python3; do
    fresh "warned-$reader" 6
    script='while read -r n; do [ $n != 3 ] || echo warning; sleep 0.2; echo $n; done'
    [ $reader = sh ] || script='import sys, time
for n in sys.stdin:
    if int(n) == 3: print("warning", flush=True)
    time.sleep(0.2); print(int(n), flush=True)'
    piped 69 --coprocess "$in" "$out" $reader -c "$script"
    has "1 2"
    piped 0 --changed --coprocess "$in" "$out" cat
    has "1 2 3 4 5 6"
done
# A command that reads ahead still gets many lines at a time: this one answers the second line only with the third.
fresh ahead 0
printf '%s\n' 1 2 '' '' 3 44 5 '' >>mnt/ahead
piped 0 --coprocess ahead ahead-out sh -c 'read -r a; echo $a; read -r a; for _ in 1 2 3 4 5 6; do
    read -r b; echo $a; a=$b; done; echo $a; cat'
has "1 2 3 44 5"
# The last answer comes only after the pipe has counted enough.
fresh shifted 2
piped 69 --coprocess shifted shifted-out sh -c 'read -r n; echo $n; read -r n; echo warning; read -r _; echo $n'
said --redo
fresh blank 0
printf '\n1\n' >>mnt/blank
piped 0 --coprocess blank blank-out sed -u s/^/a/
has "a a1"

fresh buffered 3
"$WALRUS" pipe --coprocess buffered buffered-out sed s/^/a/ 2>hint &
eventually grep -q flush hint
stopped $!

wait $steady || fail "a long batch: exit code $?"
same "a long batch" <(seq 70) mnt/steady-out
expect "what it has said" start "$(cat steady.said)"

# ---- a user who has only the mount ----
if is_root || leave_out "another user needs root"; then
    cp "$WALRUS" program && chmod 755 . && mkdir shared && "$WALRUSFS" -o allow_other shared.data shared
    as() { setpriv --reuid=1001 --regid=1001 --clear-groups "$@"; }
    install -d -o 1001 -g 1001 shared/ann
    as sh -c 'seq 500 >>shared/ann/in'
    as ./program -D shared pipe -j 3 --batch 7 --dead-letter ann/dead ann/in ann/out awk '$1 % 100 == 1 { exit 1 } 1' 2>said
    same "-j through the mount: $(tail -n 3 said)" <(seq 500 | awk '$1 % 100 != 1') shared/ann/out
    expect "its dead letters" "1 101 201 301 401" "$(xargs <shared/ann/dead)"
    as ./program -D shared pipe -j 2 --coprocess ann/in ann/all cat 2>said
    same "--coprocess through the mount: $(cat said)" <(seq 500) shared/ann/all
    # A first line that fails alone waits for a good one.
    for step in bad:69 1:0; do
        as sh -c "echo ${step%:*} >>shared/ann/lone"
        as ./program -D shared pipe --each-line --dead-letter ann/lone-dead ann/lone ann/good sh -c 'sed /bad/Q1' 2>said
        expect "the line '${step%:*}' through the mount" "${step#*:}" $?
    done
    expect "the result and the dead letter" "1 bad" "$(cat shared/ann/good shared/ann/lone-dead | xargs)"
    w umount shared
fi

# ---- without a daemon, the pipe closes the log between two lines, and the coprocess stays ----
stop
fresh alone 1
"$WALRUS" pipe --follow --coprocess alone alone-out ./answer &
eventually is 1
add() { echo 2 | w produce alone 2>/dev/null; }
eventually add
eventually is "1 2"
stopped $!
starts 1
finish
