#!/bin/bash
# stat --watch and top: what they tell of a log that nobody serves, while others use it.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../../support/screen.sh"
screens=$tmp
trap 'screen_kill; rm -rf "$tmp"' EXIT

seq 1000 | expect 0 "$WALRUS" produce busy
seq 10 | expect 0 "$WALRUS" produce calm --sync
expect 0 "$WALRUS" consume -n 3 busy
expect 0 "$WALRUS" group create billing
expect 0 "$WALRUS" consume -g billing -n 5 busy

# ---- stat: what is durable up to where, and who is behind
expect 0 "$WALRUS" stat
grep -qE '^ +10 +21 +0 +10 +10 +- - +calm$' "$tmp/out" || fail "calm: $(grep calm "$tmp/out")"
grep -qE '^ +1000 +3893 +0 +1000 +1000 +997 default +busy$' "$tmp/out" || fail "busy: $(grep busy "$tmp/out")"
expect 0 "$WALRUS" stat --json
json '[(t["topic"], t["durable_sequence"], t["cursor"], t["lag"]) for t in o[1:]] == [("busy", 1000, 3, 997), ("calm", 10, None, None)]'
json '"in_per_second" not in o[0] and "syncs" in o[0] and "sync_p99_ns" in o[0]'
expect 64 "$WALRUS" stat --watch=1ms
expect 64 "$WALRUS" stat --watch=never
expect 64 "$WALRUS" stat --watch -n 0

# ---- stat --watch: so many rounds, with rates from the second on
expect 0 "$WALRUS" stat --watch=100ms -n 2
[ "$(grep -c 'TOPIC$' "$tmp/out")" = 2 ] || fail "not two rounds: $(cat "$tmp/out")"
expect 0 "$WALRUS" stat --watch=100ms -n 2 --json
json 'len(o) == 6 and [x["in_per_second"] for x in o] == [None] * 3 + [0] * 3 and o[3]["syncs_per_second"] == 0'
env --default-signal=INT "$WALRUS" stat --watch=100ms --json >"$tmp/watched" 2>"$tmp/watch-err" &
watch=$!
rates() { jq -es "any(.topic == \"busy\" and ($1))" "$tmp/watched"; }
until_true test -s "$tmp/watched" || fail "nothing is shown"
expect 0 "$WALRUS" produce busy < <(seq 5000)
until_true rates '.in_per_second > 100 and .in_bytes_per_second > 400' || fail "no rates in: $(tail -n 3 "$tmp/watched")"
in_turn "$WALRUS" consume -g billing busy
until_true rates '.out_per_second > 100' || fail "no rates out: $(tail -n 3 "$tmp/watched")"
expect 0 "$WALRUS" produce fresh < <(seq 5000)
until_true grep -q '"topic":"fresh"' "$tmp/watched" || fail "no new topic"
jq -es 'map(select(.topic == "fresh"))[0] | .in_per_second > 100 and .in_bytes_per_second > 400' "$tmp/watched" >"$tmp/fresh" ||
    fail "the first entries of a new topic are not counted: $(jq -c 'select(.topic == "fresh") | [.in_per_second, .next_sequence]' "$tmp/watched" | head -n 1)"
in_turn "$WALRUS" topic rm fresh
kill -INT "$watch"
wait "$watch"
[ $? = 130 ] || fail "stat --watch did not end by SIGINT"
grep -v 'waiting for it' "$tmp/watch-err" && fail "stat --watch said: $(cat "$tmp/watch-err")" # a producer may be there at its look

# ---- a log that nobody writes to is left alone, also by two who watch it: the file that says who had it last is not written again
opened() { stat -c %y "$WALRUS_DATA_DIR/lock"; }
rounds() { [ "$(grep -c 'TOPIC$' "$1")" -ge "$2" ]; }
"$WALRUS" stat --watch=50ms >"$tmp/watched" 2>"$tmp/watch-err" &
watch=$!
"$WALRUS" tail -f calm >"$tmp/followed" 2>"$tmp/follow-err" &
follow=$!
until_true rounds "$tmp/watched" 1 && until_true grep -q 10 "$tmp/followed" || fail "nothing is shown"
in_turn "$WALRUS" produce calm <<<eleven
until_true grep -q eleven "$tmp/followed" || fail "tail -f does not go on"
is_left_alone() {
    local before
    before=$(opened)
    until_true rounds "$tmp/watched" "$(($(grep -c 'TOPIC$' "$tmp/watched") + 20))" && [ "$(opened)" = "$before" ]
}
until_true is_left_alone || fail "a log that nobody writes to is opened again and again"
kill "$watch" "$follow"
wait "$watch" "$follow"

# ---- it waits for somebody who has the log for himself, and says so; it ends with its reader
rm "$tmp/watched" # what is there is to be new
"$WALRUS" stat --watch=50ms >"$tmp/watched" 2>"$tmp/watch-err" &
watch=$!
until_true test -s "$tmp/watched" || fail "nothing is shown"
mkfifo "$tmp/held"
"$WALRUS" produce calm <"$tmp/held" & # the number of lines varies, and a step below checks the lag of busy
exec 7>"$tmp/held"
# An idle producer releases the log, so it gets more input until the watcher has met it.
feed_until() { echo held >&7 && "$@"; }
until_true feed_until grep -q 'waiting for it' "$tmp/watch-err" || fail "it does not say who has the log"
exec 7>&-
wait $!
in_turn "$WALRUS" topic create late
until_true grep -q 'late$' "$tmp/watched" || fail "it did not go on"
kill "$watch"
wait "$watch"
"$WALRUS" stat --watch=50ms | head -n 1 >"$tmp/out"
[ "${PIPESTATUS[0]}" = 141 ] || fail "it outlived its reader"

# ---- top says where it cannot be, and what to do
expect 69 "$WALRUS" top
! grep -q 'without ncurses' "$tmp/err" || skip "the program was built without ncurses"
err_has "stat --watch"
screen_is_there || skip "no tmux"
screen_run env TERM=dumb "$WALRUS" top
screen_ended 69 || fail "top on a dumb terminal"
grep -q 'stat --watch' "$tmp/err" || fail "it does not say what to use on a dumb terminal"
grep -q "TERM='dumb'" "$tmp/err" || fail "it does not name TERM"
screen_run env TERM=xterm-brandnew "$WALRUS" top
screen_shows 'not mounted' || fail "top on a terminal that this machine does not know"
screen_keys q
screen_ended 0 || fail "top does not quit there"
screen_run "$WALRUS" -D "$tmp/none" top
screen_ended 66 || fail "top without a log"

# ---- top: figures, sorting, groups, filter
screen_run "$WALRUS" top -i 100ms
screen_shows 'not mounted' || fail "top's head"
screen_shows ' 6.0k .* default +busy' || fail "top's lag"
screen_shows ' - .* - +calm' || fail "a topic without groups"
until [ -e "$tmp/enough" ] || ! seq 1000 | "$WALRUS" produce busy; do :; done &
screen_shows '^ +[1-9][0-9.]*[kM]? +[1-9][0-9.]*[KM] .* busy' || fail "top's rates"
touch "$tmp/enough"
wait $!
in_turn "$WALRUS" consume -g billing -n 100000 busy
screen_keys g
screen_shows 'billing +- busy' || fail "top's groups"
screen_keys g
screen_hides 'billing +- busy' || fail "top's groups went not away"
order() { screen_text | sed -n '5,7s/.* //p' | tr '\n' ' '; }
[ "$(order)" = "busy calm late " ] || fail "by name: $(order)"
screen_keys d d
until_true sh -c "tmux -S '$tmp/tmux' capture-pane -p | sed -n 7p | grep -q busy" || fail "by disk, turned round: $(order)"
screen_keys l
until_true sh -c "tmux -S '$tmp/tmux' capture-pane -p | sed -n 5p | grep -q busy" || fail "by lag: $(order)"
screen_keys / c a l m Enter
screen_hides ' busy$' || fail "the filter hides nothing"
screen_shows ' calm$' || fail "the filter hides what it should show"
screen_keys Escape
screen_shows ' busy$' || fail "the filter stays"
screen_keys '?'
screen_shows 'OUT/s +entries consumed' || fail "no help"
screen_keys '?'

# ---- 60 columns: one row per topic, each with its name, and a long name is clipped
in_turn "$WALRUS" topic create "b$(printf '%0100d' 0)"
screen_keys n
screen_tmux resize-window -x 60
narrow() { screen_text | sed -n '4,9{s/.* //;s/00*$//;p}' | tr '\n' ' '; }
is_tidy() { [ "$(narrow)" = "*TOPIC b busy calm late  " ] && ! screen_text | grep -q UNSYNCED; }
until_true is_tidy || fail "at 60 columns: $(screen_text)"
screen_tmux resize-window -x 110

# ---- somebody has the log for himself: told on the screen, which goes on afterwards
"$WALRUS" produce busy <"$tmp/held" &
exec 7>"$tmp/held"
until_true feed_until screen_has 'held by process' || fail "top does not say who has the log"
exec 7>&-
wait $!
screen_hides 'held by process' || fail "top does not go on"
screen_keys q
screen_ended 0 || fail "top does not end"
[ ! -s "$tmp/err" ] || fail "top said: $(cat "$tmp/err")"

# ---- a long path does not push the state out of the first line
long=$tmp/$(printf 'long%.0s' {1..30})-end
expect 0 "$WALRUS" -D "$long" topic create t
screen_run "$WALRUS" -D "$long" top
screen_shows 'walrus top' || fail "top begins"
screen_keys p
screen_shows '^walrus top  \.\.\.[long]+-end  .* not mounted  PAUSED$' || fail "top's head with a long path"
screen_keys q
screen_ended 0 || fail "top does not end"

# ---- a signal leaves the terminal as it was
screen_run sh -c "sh -c 'echo \$\$ >$tmp/pid; exec \"$WALRUS\" top'; stty -a; sleep 1000"
screen_shows 'walrus top' || fail "top begins"
kill -TERM "$(cat "$tmp/pid")"
screen_shows ' echo ' || fail "the terminal stays without echo"
screen_hides 'walrus top' || fail "the screen of top stays"

finish
