#!/bin/bash
# Completion: what `walrus complete-words` offers.
. "$(dirname "$0")/../lib.sh"

for topic in orders "order book" logs/nginx logs/sshd; do expect 0 "$WALRUS" produce "$topic" <<<x; done
expect 0 "$WALRUS" group create billing "bill's"

# offers WANTED WORD...: for the last word, one per line, without descriptions.
offers() {
    local wanted=$1
    shift
    "$WALRUS" complete-words "$#" walrus "$@" >"$tmp/out" 2>"$tmp/err" || fail "complete-words $*: $(cat "$tmp/err")"
    [ "$(cut -f1 "$tmp/out" | LC_ALL=C sort | tr '\n' ',')" = "$wanted" ] || fail "'$*' offers $(cut -f1 "$tmp/out" | tr '\n' ',')"
}

# ---- commands
offers "tail,top,topic,trim," t
offers "config,create,grow,info,ls,purge,rename,restore,rm," topic ""
offers "ls," group l
offers "backup,batch,bench," -D "$tmp/none" b
offers "describe," help group d
offers "pipe-idle," bench pipe-i
out=$("$WALRUS" complete-words 1 walrus "" | cut -f1 | sort)
[ "$out" = "$("$WALRUS" help | sed -n 's/^  \([a-z]*\) .*/\1/p' | sort -u)" ] || fail "not the commands of help: $out"

# Whatever option a command's own help tells is offered, for each command.
while read -r command; do
    # shellcheck disable=SC2086
    "$WALRUS" $command --help | grep -oE '^ {2,6}(-[a-zA-Z0-9?], +)?--[a-z0-9-]+(=[A-Z]+, --[a-z-]+|, --[a-z-]+)?' | grep -oE -- '--[a-z0-9-]+' | sort -u >"$tmp/wanted"
    # shellcheck disable=SC2086
    "$WALRUS" complete-words "$(($(wc -w <<<"$command") + 1))" walrus $command -- 2>/dev/null | cut -f1 | tr -d = | sort -u >"$tmp/got"
    cmp -s "$tmp/wanted" "$tmp/got" || fail "options of $command: $(diff "$tmp/wanted" "$tmp/got" | tr '\n' ' ')"
done < <("$WALRUS" help | sed -n 's/^  \([a-z]* \{0,1\}[a-z]*\)  .*/\1/p' | grep -v '^help')

# ---- names from the log
offers "order book,orders," cat or
offers "logs/,order book,orders," cat ""
offers "logs/nginx,logs/sshd," cat logs/
offers "logs/nginx,logs/sshd," topic rm orders logs/
offers "logs/," topic ls ""
"$WALRUS" -D "$tmp/split" topic create --partitions 2 clicks 2>/dev/null
offers "clicks,clicks/," -D "$tmp/split" cat cl
offers "clicks/0,clicks/1," -D "$tmp/split" cat clicks/
offers "" peek orders ""
offers "logs/,order book,orders," cat orders ""
offers "bill's,billing,default," consume -g ""
offers "billing," consume --group billi
offers "--group=billing," consume --group=billi
offers "bill's,billing,default," consume orders -g ""
offers "orders," -D "$WALRUS_DATA_DIR" consume -n 3 -g billing orders
offers "" -D "$tmp/none" cat ""
offers "end,now,start,stored,today,yesterday," cursor set orders ""
offers "today,tomorrow," produce orders --at to
offers "--ack=auto,--ack=manual," consume --ack=
offers "bash,fish,zsh," completion ""
offers "nul," topic create --framing nu
"$WALRUS" complete-words 3 walrus produce orders "" | grep -qx $'\tfiles' || fail "no files after produce TOPIC"
"$WALRUS" complete-words 2 walrus mount "" | grep -qx $'\tdirectories' || fail "no directories after mount"
"$WALRUS" complete-words 2 walrus -D "" | grep -qx $'\tdirectories' || fail "no directories after -D"
expect 64 "$WALRUS" complete-words
expect 64 "$WALRUS" completion tcsh
expect 64 "$WALRUS" completion

# ---- a log that somebody has for himself: its names all the same
echo job | expect 0 "$WALRUS" produce orders
"$WALRUS" consume --exec "touch '$tmp/has'; exec sleep 1000" orders 2>/dev/null &
until_true test -e "$tmp/has" || fail "nobody holds the log"
offers "order book,orders," cat or
offers "billing," consume -g billi
kill $!
wait $!

# ---- of very many topics some, and the last: what all of them begin with stays what a shell may type by itself
seq -f 'many/t%g	x' 10000 11999 | "$WALRUS" -D "$tmp/many" batch || fail "no 2,000 topics"
"$WALRUS" complete-words 4 walrus -D "$tmp/many" cat many/t >"$tmp/out"
[ "$(wc -l <"$tmp/out")" = 1000 ] && [ "$(sed -n '1p;$p' "$tmp/out" | cut -f1 | tr '\n' ,)" = many/t10000,many/t11999, ] ||
    fail "of 2,000 topics $(wc -l <"$tmp/out") are offered: $(sed -n '1p;$p' "$tmp/out")"

finish
