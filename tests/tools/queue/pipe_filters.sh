#!/bin/bash
# Everyday one-liners in walrus pipe: each stores what one run of it prints, or is refused before it runs.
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

count=0 options=()
pipe() {
    out=out$((++count))
    "$WALRUS" -D "$DATA" pipe "${options[@]}" "$1" $out "${@:2}" 2>said
}
# exact TOPIC COMMAND...
exact() {
    pipe "$@" || fail "$* was refused: $(cat said)"
    "${@:2}" <"$1" >wanted
    [ -s wanted ] || fail "$* prints nothing"
    same "$*" wanted mnt/$out
}
refused() {
    pipe "$@"
    expect "$*: exit code" 64 $?
    grep -q -e --each-line said || fail "$*: $(cat said)"
    [ ! -e mnt/$out ] || fail "$*: it has created its output"
}
# promised TOPIC COMMAND...: it is refused, and the command that the message shows is exact.
promised() {
    refused "$@"
    "${@:2}" <"$1" >wanted
    eval "WALRUS_DATA_DIR=nowhere \"\$WALRUS\" $(tr '\n' '\1' <said | sed 's/.*run `walrus //; s/`\..*//' | tr '\1' '\n')" || fail "$*: the advice"
    same "$*" wanted mnt/$out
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
promised web sh -c 'grep POST | cut -c 1-20'
promised web sh -c 'grep POST'
promised web bash -c 'while read -r address _; do echo "$address"; done'
exact web env LC_ALL=C /usr/bin/tr -s ' ' ,
exact orders awk 'BEGIN { FS = ","; OFS = ";" } { $1 = toupper($1) } 1'
exact events jq -r .user
exact events jq -c 'select(.status == 500)'
exact events jq -n 'inputs | {bytes}'
promised events python3 -Sc 'import json, sys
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

refused web sh -c 'touch ran; cat'
[ ! -e ran ] || fail "a command has run before its refusal"

# ---- the proof is for lines ----
"$WALRUS" topic create --framing nul names
printf 'a\0b\0' >>mnt/names
refused names grep a
options=(-f %s)
refused web grep GET
options=(-f '%s\n')
exact web grep GET
options=()

# ---- a line that jq rejects is a failure, wherever it is in its batch ----
printf '%s\n' '{"n":1}' '{"n":"two"}' '{"n":3}' >>mnt/mixed
pipe mixed jq -c '{twice: (.n + 1)} # a comment'
expect "jq without a dead-letter topic" "69 1" "$? $(wc -l <mnt/$out)"
options=(--dead-letter rejected)
pipe mixed jq --argjson more 1 '.n + $more'
expect "jq with one" '0 2 4 {"n":"two"}' "$? $(xargs <mnt/$out) $(cat mnt/rejected)"
# The pipe cannot rewrite a jq that it has not proved.
echo '.n + 1' >plus.jq
for option in --each-line --coprocess --batch=5; do
    options=("$option" --dead-letter from-file)
    refused mixed jq -f plus.jq
done
echo 'inputs | .n + 1' >plus.jq
pipe mixed jq -cn -f plus.jq
expect "the spelling that works" '0 2 4 {"n":"two"}' "$? $(xargs <mnt/$out) $(cat mnt/from-file)"
options=()

if command -v rg >/dev/null || leave_out "rg is not installed"; then
    printf '\xef\xbb\xbfid\n%.0s' 1 2 3 >>mnt/marked
    pipe marked rg id
    same "a byte order mark at the start of a batch" mnt/marked mnt/$out
fi

# ---- the pieces of a proved filter share one input file, and none may see the end of a longer one ----
for width in 70000 1 5000 0 300 2; do
    seq -f "%0$width.0f" 2
done | tee uneven >>mnt/uneven
options=(--batch 2)
exact uneven cat
options=()

# ---- a result for each batch ----
"$WALRUS" pipe --batch 1000 web counts wc -l
expect "a count for each batch" "1000 500" "$(xargs <mnt/counts)"
"$WALRUS" pipe --batch 2000 orders backwards tac
same "a command that reads backwards" <(tac orders) mnt/backwards

# The message's own example.
refused orders sed 1d
eval "\"\$WALRUS\" pipe $(sed -n 's/^ *--state FROM TO/--state orders rows/p' said)"
same "the example" <(sed 1d orders) mnt/rows
finish
