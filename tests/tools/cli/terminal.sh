#!/bin/bash
# What is only for a terminal: how far long work has come. None of it elsewhere.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../../support/screen.sh"
screens=$tmp
trap 'screen_kill; rm -rf "$tmp"' EXIT
unset NO_COLOR

# ---- not a terminal: not a byte
slow="{ seq 10000; sleep 1.5; seq 10000; } | '$WALRUS' produce slow"
expect 0 "$WALRUS" topic create slow
expect 0 sh -c "$slow"
[ ! -s "$tmp/err" ] || fail "produce said: $(cat "$tmp/err")"

screen_is_there || skip "no tmux"
shell() { # COMMAND: in a terminal, its output away; the exit code goes to $tmp/code
    rm -f "$tmp/code"
    screen_shell sh -c "$1 >$tmp/out; echo \$? >$tmp/code; echo it has ended; sleep 1000"
}

# ---- bytes: how many, and how fast; of how many nobody knows, for it is a pipe
mkfifo "$tmp/fifo"
shell "'$WALRUS' produce t <$tmp/fifo"
exec 7>"$tmp/fifo"
feed_until_shown() { seq 10000 >&7 && screen_has '^produce:'; }
until_true feed_until_shown
screen_shows '^produce: [0-9.]+[KM], [0-9.]+[KM]?B/s$' || fail "the progress of produce"
exec 7>&-
screen_shows 'it has ended' || fail "produce does not end"
screen_hides 'B/s' || fail "the line of produce stays"
screen_kill

# ---- check: how much of the log is behind it; it waits here for who reads what it lists
export WALRUS_DATA_DIR=$tmp/damaged
seq 400000 | plain "$WALRUS" produce long && "$WALRUS" dump | awk '$1 == "entry" && !seen[$3]++ && ++n % 2' >"$tmp/places" ||
    fail "no log to check"
"$python" - "$tmp/places" "$WALRUS_DATA_DIR" <<'DAMAGE'
import sys
for line in open(sys.argv[1]):
    name, _, place = line.split()[2].partition(':')
    with open(f'{sys.argv[2]}/{name}', 'r+b') as segment:
        segment.seek(int(place) + 8)
        segment.write(b'\xff\xff')
DAMAGE
TERM=xterm script -qfc "'$WALRUS' check >$tmp/fifo" "$tmp/screen" </dev/null >/dev/null &
exec 7<"$tmp/fifo"
for ((i = 0; i < 60; i++)); do
    read -r -N 4000 _ <&7
    grep -q 'check:' "$tmp/screen" && break
    sleep 0.05
done
cat <&7 >/dev/null
exec 7<&-
wait $!
tr '\r' '\n' <"$tmp/screen" | grep -m 1 'check:' | grep -qE ' of [0-9.]+M, [1-8]?[0-9]%, [0-9.]+[KM]?B/s, [0-9.]+(ms|s|m[0-9]+s|h[0-9]+m) left' ||
    fail "the progress of check: $(cat "$tmp/screen")"

# ---- a terminal that cannot do that gets none
shell "export TERM=dumb; script -qefc \"$slow\" $tmp/screen"
screen_shows 'it has ended' || fail "produce does not end on a dumb terminal"
grep -q 'produce:' "$tmp/screen" && fail "a dumb terminal got a line"
screen_kill

finish
