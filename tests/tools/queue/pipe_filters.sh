#!/bin/bash
# Everyday one-liners in walrus pipe: each stores what one run of it prints, or is refused.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016 # the filters expand their own commands
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA LC_ALL=C
start -o transport=plain

awk 'BEGIN { for (n = 1; n <= 1500; n++)
    printf "10.0.%d.%d user%d %s /page/%d %d %d\n", n % 3, n % 41, n / 4, n % 7 ? "GET" : "POST", n % 19, n % 230 ? 200 : 500, n * 37 % 900 }' >web
awk '{ printf "{\"user\":\"%s\",\"status\":%d,\"bytes\":%d}\n", $2, $5, $6 }' web >events
{ echo user,bytes; awk '{ print $2 "," $6 }' web; } >orders
for topic in web events orders; do
    "$WALRUS" topic create --retention all $topic
    cat $topic >>mnt/$topic
done

count=0
pipe() {
    out=out$((++count))
    "$WALRUS" pipe "$1" $out "${@:2}" 2>said
}
# exact TOPIC COMMAND...
exact() {
    pipe "$@" || fail "$* was refused: $(cat said)"
    "${@:2}" <"$1" >wanted
    [ -s wanted ] || fail "$* prints nothing"
    same "$*" wanted mnt/$out
}
# stores_nothing CODE WHAT
stores_nothing() {
    expect "$2: exit code" 64 "$1"
    grep -q -e --state said || fail "$2: $(cat said)"
    expect "$2: results" "" "$(cat "mnt/$out" 2>/dev/null)"
}
refused() {
    pipe "$@"
    stores_nothing $? "$*"
}

exact web grep ' 500 '
exact web grep -v GET
exact web grep -Eo -e '/page/[0-9]+' -e -A5
exact web grep --invert-match --fixed-strings POST
exact web sed 's/^[0-9.]*/-/'
exact web sed -n '/POST/s/ /,/gp'
exact web sed '/ 200 /d'
exact web awk '{ print $1 }'
exact web awk '$6 > 800 { print $2; print $4 }'
exact web cut -d ' ' -f 2,5
exact web tr '[:lower:]' '[:upper:]'
exact web sh -c 'grep POST | cut -c 1-20'
exact web sh -c 'grep POST'
exact web bash -c 'while read -r address _; do echo "$address"; done'
exact events jq -r .user
exact events jq -c 'select(.status == 500)'
exact events jq -n 'inputs | {bytes}'
exact events python3 -Sc 'import json, sys
for line in sys.stdin: print(json.loads(line)["bytes"])'

refused web grep -A 5 ' 500 '
refused web grep -iB2 ' 500 '
refused web grep --context=1 ' 500 '
refused web grep -m 1000 GET
refused web grep -c POST
refused web grep -n POST
refused web sh -c 'grep --no-group-separator -A 2 POST'
refused orders tail -n +2
refused orders sed 1d
refused web sed -n '/POST/,/page.3 /p'
refused web sed 'N; s/\n/ /'
refused web awk '!seen[$1]++'
refused web awk 'NR % 10 == 0'
refused web awk '{ sum += $6 } END { print sum }'
refused web awk 'BEGIN { print "user" } { print $2 }'
refused web awk '/ 500 / { left = 3 } left-- > 0'
refused web sort
refused web sh -c 'cut -d " " -f 2 | uniq'
refused web tac
refused web wc -l
refused events jq -s 'map(.bytes) | add'
refused orders python3 -Sc 'import csv, sys
for row in csv.DictReader(sys.stdin): print(row.get("bytes"))'

# ---- filters that never print the same twice ----
pipe web bash -c 'while read -r line; do echo "$EPOCHREALTIME $line"; done' || fail "the time: $(cat said)"
same "lines with the time" web <(cut -d ' ' -f 2- mnt/$out)
pipe web bash -c 'while read -r line; do ((RANDOM % 2)) || echo "$line"; done; true' || fail "a sample: $(cat said)"
refused web bash -c 'sed 1d | sed "s/^/$EPOCHREALTIME /"'

# ---- lines that arrive one at a time ----
echo first >>mnt/single
refused single sed 1d
refused single uniq
out=after
for line in begin inside; do
    echo $line >>mnt/marked
    "$WALRUS" pipe marked $out awk '/begin/ { on = 1; next } on' 2>said
    code=$?
done
stores_nothing "$code" "a line that depends on the batch before"

# ---- rare matches ----
trace=(awk '/ERROR/ { left = 3 } left-- > 0')
# later NAME COMMAND...: the pipe has finished the lines of the topic NAME, and now gets those of standard input.
later() {
    "$WALRUS" pipe "$1" "$1-out" "${@:2}" </dev/null || fail "$*: the first lines"
    cat >>"mnt/$1"
    out=$1-out
    "$WALRUS" pipe "$1" "$out" "${@:2}" 2>said
}
seq 150 >>mnt/quiet
later quiet "${trace[@]}" <<<ERROR
stores_nothing $? "a match whose context is yet to come"
echo ERROR >>mnt/early
seq 150 | later early "${trace[@]}"
expect "the context of a first line" 64 $?
{ seq 120; echo ERROR; } >>mnt/twice
{ seq 9; echo ERROR; } | later twice awk '/ERROR/ && ++count == 2'
expect "a filter that prints nothing for small batches" 64 $?
{ echo ERROR 9; seq 150; } >>mnt/rare
refused rare sh -c 'grep ERROR | head -n 10'
printf 'ERROR %d\n' 2 1 | later rare sh -c 'grep ERROR | sort'
expect "a filter that sorts rare matches" 64 $?
cat mnt/rare >rare
exact rare awk '/ERROR/'

# ---- the trial ends, and its user can skip it ----
counting=(sh -c 'echo run >>runs; cat')
exact web "${counting[@]}"
echo more >>mnt/web
rm runs
"$WALRUS" pipe web $out "${counting[@]}"
expect "runs after the trial" 1 "$(wc -l <runs)"
"$WALRUS" pipe --batch 1000 web counts wc -l
expect "a count for each batch" "1000 501" "$(xargs <mnt/counts)"
"$WALRUS" pipe --batch 2000 orders backwards tac
same "a command that reads backwards" <(tac orders) mnt/backwards

for line in $(seq 12); do
    echo "$line" >>mnt/slowly
    "$WALRUS" pipe slowly nowhere sh -c 'cat >>effects'
done
expect "lines that a command without output gets, with its trial" 29 "$(wc -l <effects)"

# The message's own example.
refused orders sed 1d
eval "\"\$WALRUS\" pipe $(sed -n 's/^ *--state FROM TO/--state orders rows/p' said)"
same "the example" <(sed 1d orders) mnt/rows
finish
