#!/bin/bash
# A chain of pipes stays right when a stage is redone, a topic is rotated, or an output is removed. Its own
# topics stay out of sight.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016 # the filters expand their own commands
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA WALRUS
start -o transport=plain

w() { "$WALRUS" "$@"; }
# fresh NAME COUNT: the lines 1 to COUNT in the topic $in. $out does not exist yet.
fresh() {
    in=$1 out=$1-out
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
lines() { expect "$1" "$2" "$(xargs <"mnt/$1")"; }

# ---- the next stage after --redo ----
fresh raw 2
piped 0 raw clean sed s/^/a/
piped 0 clean report cat
piped 0 -g named clean archive cat
w group create workers
w consume -g workers clean >/dev/null
piped 0 --redo raw clean sed s/^/b/
for name in pipe:clean:report named workers; do said "'$name'"; done
for _ in 1 2; do piped 65 clean report cat; done
said --redo
said --changed
lines report "a1 a2"
piped 0 --redo clean report cat
lines report "b1 b2"
piped 65 -g named clean archive cat
piped 0 -g named --changed clean archive cat
lines archive "a1 a2 b1 b2"

# Neither a new stage, a rotation nor a topic that its writer has made again is refused.
piped 0 clean fresh cat
mv mnt/clean mnt/clean.1
echo 3 >>mnt/raw
piped 0 raw clean sed s/^/b/
piped 0 clean report cat
rm mnt/raw
echo 4 >>mnt/raw
piped 0 raw clean sed s/^/b/
piped 0 clean report cat
lines report "b1 b2 b3 b4"

# The other way to start again counts too.
rm mnt/clean
w group rm pipe:raw:clean 2>/dev/null
piped 0 raw clean sed s/^/c/
piped 65 clean report cat

# ---- a removed output ----
fresh gone 2
piped 0 gone gone-out cat
rm mnt/gone-out
piped 65 gone gone-out cat
said --redo
said --changed
[ ! -e mnt/gone-out ] || fail "the refusal has created the output"
w topic restore gone-out >/dev/null
piped 0 gone gone-out cat
rm mnt/gone-out
piped 0 --redo gone gone-out cat
has "1 2"
rm mnt/gone-out
echo 3 >>mnt/gone
piped 0 --changed gone gone-out cat
piped 0 gone gone-out cat
has 3
# As logrotate does with compress and without create.
mv mnt/gone-out mnt/gone-out.1
rm mnt/gone-out.1
echo 4 >>mnt/gone
piped 0 gone gone-out cat
has 4

# ---- --redo covers the rotated topics that the pipe has read ----
fresh web 1
mv mnt/web mnt/web.3
echo 2 >>mnt/web
for day in 2 1; do
    piped 0 web web-out cat
    mv mnt/web mnt/web.$day
    echo $((5 - day)) >>mnt/web
done
piped 0 web web-out cat
has "2 3 4"
piped 0 --redo web web-out sed s/^/a/
has "a2 a3 a4"

# ---- walrus's own topics ----
piped 0 --state web counted sh -c 'cat; echo command= >"$WALRUS_STATE"'
echo 1 | w produce calls
w consume calls --exec cat >/dev/null
w consume --follow -n 1 calls --exec 'echo command=' &
echo 2 | w produce --wait calls >/dev/null
wait $!
own='^(pipe:|walrus-answers|named\.)'
for name in pipe:web:counted.{record,state} pipe::clean.redone walrus-answers; do
    w topic ls --all | grep -qxF "$name" || fail "topic ls --all lacks $name"
    [ -s "mnt/$name" ] || fail "$name does not open by its name"
done
expect "a listing of the mount" "" "$(find mnt -printf '%P\n' | grep -E "$own")"
expect "topic ls" "" "$(w topic ls | grep -E "$own")"
expect "topic ls --json" "" "$(w topic ls --json | grep -E '"(pipe:[^"]*\.record|walrus-answers)"')"
expect "stat" "" "$(w stat | grep -E '\.record|walrus-answers')"
w stat --space | grep -q walrus-answers || fail "stat --space lacks the answers"
expect "a search" "" "$(w grep command= ./mnt)"
expect "a search by name" "command=" "$(w grep command= pipe:web:counted.state)"
w backup saved >/dev/null
expect "a backup" "command=" "$(w -D saved pipe --show-state web counted)"
for name in pipe.record notes.state my:tick answers; do
    echo 1 >>"mnt/$name"
    w topic ls | grep -qxF "$name" || fail "the user's topic $name is hidden"
done

# A pipe whose user may not write to the root keeps them beside its output.
mkdir mnt/{one,two}
touch mnt/{one,two}/{out,pipe:in:out.record}
rmdir mnt/one 2>/dev/null && fail "a directory with a topic was removed"
[ -e mnt/one/pipe:in:out.record ] || fail "a refused rmdir has removed the record"
rm -r mnt/one || fail "rm -r"
w topic rm two/out two >/dev/null 2>&1 || fail "topic rm of a directory"
expect "what is left of them" "" "$(w topic ls --all | grep -E '^(one|two)/')"
finish
