#!/bin/bash
# A pipe retries in order and within its rate, tells an outage from bad lines, and gives a redriven line one result.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the filter expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
umask 022
if is_root; then start -o transport=plain,allow_other; else start -o transport=plain; fi

w() { "$WALRUS" "$@"; }
# fresh NAME COUNT: the lines 1 to COUNT in the topic $in.
fresh() {
    in=$1 out=$1-out dead=$1-dead group=pipe:$1:$1-out
    : >calls
    echo false >fails
    w topic create --retention all "$in"
    seq "$2" | w produce "$in"
}
# The file `fails` has the condition under which the line $n fails.
echo 'while read -r n; do echo "$n $(date +%s%3N)" >>calls; ! . ./fails || exit 1; echo "$n"; done' >filter
# piped CODE OPTION...
piped() {
    w pipe "${@:2}" "$in" "$out" sh filter 2>said
    local code=$?
    expect "$in ${*:2}: exit code ($(tail -n 3 said))" "$1" $code
}
said() { grep -qF -- "$1" said || fail "$in: wanted '$1', got: $(cat said)"; }
is() { [ "$(w cat "$out" 2>/dev/null | xargs)" = "$1" ]; }
has() { expect "$in: results" "$1" "$(w cat "$out" | xargs)"; }
has_letters() { expect "$in: dead letters" "$1" "$(w cat "$dead" 2>/dev/null | xargs)"; }
redrive() { w job redrive "${@:---all}" "$dead" >/dev/null 2>&1 || fail "$in: no redrive"; }

# ---- an outage makes no dead letters ----
for way in --coprocess --each-line "--each-line -j 3"; do
    read -ra options <<<"$way"
    fresh "outage${way//[ -]/}" 90
    echo '[ $n -gt 19 ]' >fails
    for _ in 1 2; do piped 69 "${options[@]}" --dead-letter "$dead"; done
    said --keep-going
    has_letters ""
    echo false >fails
    piped 0 "${options[@]}" --dead-letter "$dead"
    has "$(seq 90 | xargs)"
done

fresh bad 60
echo '[ $n -ge 5 -a $n -le 19 ] || [ $n -ge 30 -a $n -le 49 ]' >fails
piped 69 --coprocess --dead-letter "$dead"
has_letters "$(seq 5 19 | xargs)"
piped 0 --coprocess --dead-letter "$dead" --keep-going
has_letters "$({ seq 5 19 && seq 30 49; } | xargs)"

# The failures of separate runs add up, and a good line shows that those before it are bad.
fresh slow 1
piped 0 --coprocess --dead-letter "$dead"
echo '[ $n -le 17 ]' >fails
for n in $(seq 2 17); do
    echo "$n" >>"mnt/$in"
    piped $((n < 17 ? 0 : 69)) --coprocess --dead-letter "$dead"
done
has_letters "$(seq 2 16 | xargs)"
echo 18 >>"mnt/$in"
piped 0 --batch 1 --changed --dead-letter "$dead"
has "1 18"
has_letters "$(seq 2 17 | xargs)"

fresh follower 40
echo '[ $n -gt 3 ]' >fails
"$WALRUS" pipe --follow --coprocess --dead-letter "$dead" "$in" "$out" sh filter 2>said &
eventually grep -q "trying again" said
echo false >fails.new && mv fails.new fails
eventually is "$(seq 40 | xargs)"
kill $!
wait $!
has_letters ""

# ---- the group's retries keep the order ----
fresh ordered 6
w group create "$group" --max-deliveries 3 --backoff 20ms --dead-letter "$dead"
echo '[ $n = 4 ] || [ $n = 2 -a $(grep -c "^2 " calls) -lt 3 ]' >fails
piped 0 --coprocess
has "1 2 3 5 6"
has_letters 4
expect "calls" "1 2 2 2 3 4 4 4 5 6" "$(cut -d ' ' -f 1 calls | xargs)"

fresh killed 4
w group create "$group" --backoff 1s --max-running 1
echo '[ $n = 2 ] && [ ! -e was-killed ] && touch was-killed && kill -KILL $(cat pid)' >fails
sh -c 'echo $$ >pid; exec "$@"' sh "$WALRUS" pipe --batch 1 "$in" "$out" sh filter 2>said &
wait $! 2>/dev/null
has_no_worker() { [ -z "$(w job ls -g "$group" --state held "$in" --json)" ]; }
eventually has_no_worker
piped 0 --batch 1
has "1 2 3 4"

# ---- retries and halves count against the rate, also in the next run ----
# calls_keep_to COUNT MS: no fewer than MS have passed for each call beyond the first COUNT.
calls_keep_to() {
    local took=$(($(tail -n 1 calls | cut -d ' ' -f 2) - began)) count
    count=$(wc -l <calls)
    [ "$took" -ge $(((count - $1) * $2)) ] || fail "$in: $count calls within $took ms"
}
fresh retried 3
w group create "$group" --rate 1/150ms
echo '[ $n = 2 ]' >fails
began=$(date +%s%3N)
for _ in 1 2; do piped 69 --coprocess --retries 3 --backoff 1ms; done
calls_keep_to 1 150
fresh halved 8
w group create "$group" --rate 8/800ms
echo '[ $n = 8 ]' >fails
began=$(date +%s%3N)
piped 0 --each-line --dead-letter "$dead"
calls_keep_to 8 100
# So do those of a worker.
fresh worked 2
w group create worked --rate 1/150ms --dead-letter "$dead"
echo true >fails
began=$(date +%s%3N)
w consume -g worked -j 2 --retries 2 --backoff 1ms --exec "sh filter" "$in" 2>said
expect "calls of a worker" "1 1 1 2 2 2" "$(cut -d ' ' -f 1 calls | sort | xargs)"
calls_keep_to 1 150

# ---- equal lines stay apart through redrives and redos ----
fresh equal 3
echo 2 >>"mnt/$in"
echo '[ $n = 2 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
w job redrive "$dead" 0 >/dev/null 2>&1
w trim "$in" 2 >/dev/null
echo false >fails
# The first 2 is left only as its copy. The second has its original, and a letter that this command does not name.
piped 0 --coprocess --redo
said "cancelled 1 dead letter"
redrive
piped 0 --coprocess
has "3 2 2"

# A redriven line knows its original without its letter, so an equal line does not replace it.
for first in 0 1; do
    fresh "orphan$first" 2
    echo 1 >>"mnt/$in"
    echo '[ $(wc -l <calls) = 1 ]' >fails
    piped 0 --coprocess --dead-letter "$dead"
    redrive
    w topic rm "$dead" 2>/dev/null
    w trim "$in" $first >/dev/null
    piped 0 --coprocess --redo
    has "$([ $first = 0 ] && echo 1 2 1 || echo 2 1 1)"
done

# Nor does an equal line at the same place in a rotated topic.
fresh twin 2
piped 0 --coprocess --dead-letter "$dead"
mv "mnt/$in" "mnt/$in.1"
seq 2 >>"mnt/$in"
echo '[ $n = 1 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
redrive
w trim "$in" 1 >/dev/null
echo false >fails
piped 0 --coprocess --redo
has "1 2 2 1"

# That also holds once the original's topic is gone. The line has failed under the input's name, or under a rotated one.
for way in {named,rotated}-{letter,copy}-{kept,gone}; do
    fresh "$way" 2
    piped 0 --coprocess --dead-letter "$dead"
    mv "mnt/$in" "mnt/$in.2"
    seq 2 >>"mnt/$in"
    failed_in=$in
    [[ $way = named-* ]] || { failed_in=$in.1 && mv "mnt/$in" "mnt/$in.1" && : >>"mnt/$in"; }
    echo '[ $n = 1 ]' >fails
    piped 0 --coprocess --dead-letter "$dead"
    mv "mnt/$in.2" "mnt/$in.3"
    mv "mnt/$failed_in" "mnt/$in.2"
    : >>"mnt/$in"
    [[ $way = named-* ]] || { mv "mnt/$in" "mnt/$in.1" && : >>"mnt/$in"; }
    [[ $way = *-letter-* ]] || redrive --from "$failed_in" --to "$in"
    [[ $way = *-kept ]] || mv "mnt/$in.2" "mnt/archive-$way"
    echo false >fails
    piped 0 --coprocess --redo
    [[ $way != *-letter-gone ]] || redrive --from "$failed_in" --to "$in"
    piped 0 --coprocess
    expect "$in: letters that wait" "" "$(w job ls --json "$dead")"
    has "$([[ $way = *-kept ]] && echo 1 2 1 2 || echo 1 2 1)"
done

# A letter whose original is gone stays.
fresh freed 3
echo '[ $n = 1 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
w trim "$in" 1 >/dev/null
echo false >fails
piped 0 --coprocess --redo
redrive
piped 0 --coprocess
has "2 3 1"

# One original has had two letters, and both copies outlive it.
fresh twice 2
echo '[ $n = 1 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
redrive
piped 0 --coprocess --dead-letter "$dead" --redo
redrive
echo false >fails
piped 0 --coprocess
w trim "$in" 1 >/dev/null
piped 0 --coprocess --redo
has "2 1"

# The stage before takes back the line of a letter.
fresh raw 3
w pipe raw clean cat
in=clean out=clean-out dead=clean-dead
echo '[ $n = 2 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
w pipe --redo raw clean sed s/^/1/ 2>said
echo false >fails
piped 0 --coprocess --redo
redrive
piped 0 --coprocess
has "11 12 13"

fresh regrouped 3
echo '[ $n = 2 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
redrive
echo false >fails
w topic rm "$out" 2>/dev/null
w group rm "$group"
piped 0 --coprocess
has "1 2 3"

fresh rotated 3
echo '[ $n = 2 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
mv "mnt/$in" "mnt/$in.1"
echo 4 >>"mnt/$in"
echo false >fails
piped 0 --coprocess --redo
expect "letters that wait" "" "$(w job ls --json "$dead")"
has "1 2 3 4"

in=split out=split-out dead=split-dead
w topic create --partitions 2 --retention all "$in"
for part in 0 1; do seq 3 >>"mnt/$in/$part"; done
echo '[ $n = 2 ]' >fails
piped 0 --coprocess --dead-letter "$dead"
w job redrive "$dead" 1 >/dev/null 2>&1
echo false >fails
piped 0 --coprocess --redo
redrive
piped 0 --coprocess
expect "results of partitions" "1 1 2 2 3 3" "$(sort "mnt/$out" | xargs)"

# A redrive in the next stage does not excuse a line of somebody else.
echo foreign >>"mnt/$out"
piped 65 --coprocess --redo

# ---- missed lines ----
fresh missed 2
piped 0 --each-line
seq 3 6 >>"mnt/$in"
w trim "$in" 4 >/dev/null
piped 65 --each-line
has "1 2 5 6"
piped 0 --each-line

# ---- rev joins a line that has a zero byte with the next ----
printf 'ab\ncd\0x\nef\ngh\n' >>mnt/zero
w pipe zero zero-out rev
expect "lines after a zero byte" "fe hg" "$(tail -n 2 mnt/zero-out | xargs)"

# ---- the state is as private as the input and the output ----
for private in in out; do
    fresh "private-$private" 1
    "$WALRUS" pipe --follow --state "$in" "$out" sh -c 'tee "$WALRUS_STATE"' &
    eventually is 1
    expect "mode of a public state" 644 "$(stat -c %a "mnt/$group.state")"
    chmod 600 "mnt/${!private}"
    echo 2 >>"mnt/$in"
    eventually is "1 2"
    expect "mode of the state after a chmod of $private" 600 "$(stat -c %a "mnt/$group.state")"
    kill $!
    wait $!
done
if is_root; then
    chmod 755 "$WORK"
    cp "$WALRUS" walrus
    mkdir -m 700 mnt/secret
    mkdir -m 711 mnt/unlisted
    mkdir mnt/open
    for directory in secret unlisted open; do
        echo 1 >>"mnt/$directory/in"
        w pipe "$directory/in" "$directory-out" cat
    done
    listed() { "$@" ./walrus -D mnt group ls | grep -o 'pipe:[a-z]*%2Fin' | sort | xargs; }
    expect "groups for root" "pipe:open%2Fin pipe:secret%2Fin pipe:unlisted%2Fin" "$(listed)"
    expect "groups for another user" "pipe:open%2Fin" "$(listed setpriv --reuid 4242 --regid 4242 --clear-groups)"
fi
cd / || exit 99
finish
