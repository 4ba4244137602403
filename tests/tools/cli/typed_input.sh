#!/bin/bash
# Input as people type it, refusals that name their cause, and users' text on a terminal.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

seq 10 | expect 0 "$WALRUS" produce t
seq 10 >"$tmp/all"

# ---- times
for format in +%c -R -Ihours -Iseconds -Ins --rfc-3339=seconds '+%F %T %Z' '+%F %T %z' +@%s; do
    expect 0 "$WALRUS" cat t -o "$(LC_ALL=C TZ=UTC0 date -d '2 hours ago' "$format")"
    out_is "$tmp/all"
done
for offset in -1.5h '-7 days' '2 hours ago' START start:now; do
    expect 0 "$WALRUS" cat t --offset="$offset"
    out_is "$tmp/all"
done
expect 64 "$WALRUS" cat t -o 01/02/2024
err_has "ambiguous"

# ---- trim refuses the future, which is what a time of another zone may look like
expect 64 env TZ=UTC "$WALRUS" trim t "$(TZ=UTC-5 date -d '30 minutes ago' '+%F %H:%M')"
err_has "in the future"
expect 0 env TZ=UTC-5 "$WALRUS" trim t "$(TZ=UTC-5 date -d '30 minutes ago' '+%F %H:%M')"
expect 0 "$WALRUS" cat t
out_is "$tmp/all"

# ---- groups and settings
expect 0 "$WALRUS" group create billing
expect 0 "$WALRUS" consume -g @billing -n 8 t
expect 0 "$WALRUS" cat -g @billing -o stored t
out_is <(seq 9 10)
expect 0 "$WALRUS" topic config t $'Retention = "age:7days" # a week\r' --sync=LOG
expect 0 "$WALRUS" topic config t
out_has "retention=age:7d"
expect 0 env WALRUS_FSYNC=500 "$WALRUS" stat
out_has "every:500ms"
expect 0 "$WALRUS" stat --watch='50 MS' -n ' 1'

# ---- batches as editors save them
n=0
for text in 'T\ta\nCOMMIT\n\n' 'T\ta\nCOMMIT\r\n' 'T\ta\ncommit \n' 'T\ta\n\nCOMMIT' '\xef\xbb\xbfT\ta' 'T\ta\nCOMMIT\nT\tb\nABORT'; do
    n=$((n + 1))
    printf %b "${text//T\\t/saved$n\\t}" | expect 0 "$WALRUS" batch
    expect 0 "$WALRUS" cat "saved$n"
    out_is <(echo a)
done
for text in 'cr\ta\rcr\tb\r' 'cr\ta\rCOMMIT\r'; do
    printf %b "$text" | expect 65 "$WALRUS" batch
    err_has "end in CR"
done

# ---- refusals name the limit
expect 64 "$WALRUS" topic create "$(printf 'abcdefghi/%.0s' $(seq 110))t"
err_has "1023 bytes"
expect 64 "$WALRUS" topic create "$(printf '%0256d' 0)"
err_has "255 bytes"
expect 64 "$WALRUS" cat $'t\r'
err_has "carriage return"
seq 2001 | sed 's/^/t\t/' | expect 64 "$WALRUS" batch
err_has "2000"

# ---- -k says when it starts a second log, and only then
expect 0 "$WALRUS" -k user42 topic create t
err_has "not a message key"
expect 0 "$WALRUS" -k user42 topic create u
[ ! -s "$tmp/err" ] || fail "a note for a log that exists: $(cat "$tmp/err")"
expect 0 "$WALRUS" -D "$tmp/keys" -k first topic create t
! grep -q "message key" "$tmp/err" || fail "a note about keys for the only log: $(cat "$tmp/err")"
expect 0 env WALRUS_QUIET=false WALRUS_INSTANCE_KEY=second "$WALRUS" -D "$tmp/keys" topic create t
err_has "not a message key"

# ---- Ctrl-C stops the writer in the middle of a line: that half is no entry
mkfifo "$tmp/fifo"
"$WALRUS" produce cut <"$tmp/fifo" 2>"$tmp/produce-err" &
producer=$!
exec 7>"$tmp/fifo"
printf 'whole\nhal' >&7
until_true sh -c "'$WALRUS' dump --payload --topic cut | grep -q whole" || fail "the first line was not appended"
kill -TERM "$producer"
exec 7>&-
wait "$producer"
expect 0 "$WALRUS" cat cut
out_is <(echo whole)

# ---- control characters reach no terminal; a pipe gets names as they are
has_controls() { LC_ALL=C grep -q $'\e\\|\xc2\x9b' "$1"; }
name=$'c1-\xc2\x9b2J'
expect 0 "$WALRUS" topic create "$name"
for arguments in $'cat \e[2J' $'\e[2J' $'cat --\e[2J' $'cat -o \e[2J t' $'produce t \e[2J' "cat ${name}x"; do
    read -ra words <<<"$arguments"
    "$WALRUS" "${words[@]}" 2>"$tmp/err" && fail "$arguments succeeded"
    has_controls "$tmp/err" && fail "a control character in: $(cat -v "$tmp/err")"
    err_has '\x'
done
for command in "topic ls" "topic ls -l" "topic ls --json" stat dump metrics; do
    script -qc "'$WALRUS' $command" /dev/null </dev/null >"$tmp/out"
    has_controls "$tmp/out" && fail "$command sent a control character to the terminal"
    out_has 'c1-'"\\"
done
expect 0 "$WALRUS" topic ls
out_has "$name"

# ---- a message about a number names the unit that was assumed
for words in "consume t --exec cat --backoff 5000" "consume t --exec cat --job-timeout 5000000" "stat --watch=0" \
    "restart --timeout 90000" "consume t --timeout 2000000000"; do
    # shellcheck disable=SC2086
    expect 64 "$WALRUS" $words
    err_has "a number without a unit means seconds"
done
expect 64 "$WALRUS" topic create --sync every:5000000 t
err_has "a number without a unit means ms"

# ---- did you mean
while IFS=: read -r words guess; do
    # shellcheck disable=SC2086
    expect 64 "$WALRUS" $words
    err_has "$guess"
done <<'TABLE'
prodcue t:did you mean `walrus produce`?
topics:did you mean `walrus topic`?
ls:did you mean `walrus topic ls` or `walrus job ls` or `walrus group ls`?
topic delete t:did you mean `walrus topic rm`?
group descibe:did you mean `walrus group describe`?
send t:did you mean `walrus produce`?
Enqueue:did you mean `walrus produce`?
publish:did you mean `walrus produce`?
job add:did you mean `walrus produce`?
worker:did you mean `walrus consume --exec`?
pop:did you mean `walrus consume`?
retry:did you mean `walrus job redrive` or `walrus job run`?
status:did you mean `walrus stat` or `walrus cluster status`?
unmount:did you mean `walrus umount`?
topic describe:did you mean `walrus topic info`?
xyzzy:unknown command 'xyzzy'; `walrus help`
TABLE

# Every suggestion in the program's table is a command, with its option.
sed -n '/^} guesses/,/^};/p' "$(dirname "$0")/../../../tools/cli/suggest.c" | grep -o '{"[^}{]*"}}' | grep -o '"[^"]*"' |
    tr -d '"' | sort -u >"$tmp/meant"
[ -s "$tmp/meant" ] || fail "the table of guesses was not found"
while read -r meant; do
    # shellcheck disable=SC2086
    expect 0 "$WALRUS" help ${meant%% -*}
    [[ $meant != *" -"* ]] || out_has " -${meant#* -}"
done <"$tmp/meant"

# ---- the help describes this version, and no earlier one
"$WALRUS" help | sed -n 's/^  \([a-z]*\( [a-z]\+\)\?\)  .*/\1/p' | while read -r command; do
    # shellcheck disable=SC2086
    expect 0 "$WALRUS" $command --help
    ! grep -E '(^| )0\.[0-9]+\.[0-9]+' "$tmp/out" || fail "the help of $command names a version"
done

# ---- a new log is announced once
echo 1 | expect 0 "$WALRUS" -D "$tmp/fresh" produce t
err_has "created a new log in '$tmp/fresh'"
echo 2 | expect 0 "$WALRUS" -D "$tmp/fresh" produce t
[ ! -s "$tmp/err" ] || fail "a log that exists was announced: $(cat "$tmp/err")"

finish
