#!/bin/bash
# consume -j runs jobs side by side, and several topics have an order of priority. No daemon serves the log.
# shellcheck source=tests/tools/lib.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../lib.sh"
cd "$tmp" || exit 99

add() { seq "$2" | expect 0 "$WALRUS" produce "$1"; }
left() { "$WALRUS" peek "$1" 2>/dev/null | xargs; }
has_lines() { [ "$(wc -l <"$1")" -ge "$2" ]; }
await_go='echo $$ >>began; until [ -e go ]; do sleep 0.02; done'
begin() { rm -f go && : >began; }

# ---- Four jobs run at once, and never five. Each has its own input and environment.
add wide 40
begin
mkdir running
"$WALRUS" consume -j 4 wide --exec 'read -r n; : >running/$n; set -- running/*; '"$await_go"'
    echo "$n $WALRUS_ENTRY_SEQUENCE $# $PPID" >>ran; rm running/$n' &
worker=$!
until_true has_lines began 4 || fail "four jobs did not start"
touch go
wait $worker || fail "exit code $?"
sort -n ran | awk -v worker=$worker '$1 != NR || $2 != NR - 1 || $3 > 4 || $4 != worker { exit 1 } END { exit NR != 40 }' ||
    fail "ran: $(cat ran)"
expect 1 "$WALRUS" consume -j 4 wide -- true

# ---- A slow job holds up only its own slot, and -n counts the jobs that run.
add counted 9
expect 0 "$WALRUS" consume -j 2 -n 6 counted --exec 'read -r n; : >job$n; until [ $n != 1 -o -e job6 ]; do sleep 0.02; done'
[ "$(left counted)" = "7 8 9" ] || fail "left after -n: $(left counted)"
expect 0 "$WALRUS" consume -j 8 -n 2 counted -- true
[ "$(left counted)" = 9 ] || fail "left after -n below -j: $(left counted)"

# ---- After a failure no job starts, and those that run may finish.
add failing 5
expect 69 "$WALRUS" consume -j 2 failing --exec 'read -r n; [ $n = 1 ] && until grep -q "given back" err; do sleep 0.02; done'
[ "$(left failing)" = "2 3 4 5" ] || fail "left after a failure: $(left failing)"

# ---- Timeouts and retries belong to each job.
add slow 3
expect 0 "$WALRUS" consume -j 3 --job-timeout 100ms --retries 1 --backoff 1ms --dead-letter late slow -- sleep 600
[ "$(grep -c 'retry 1 of 1' err) $(left late | wc -w)" = "3 3" ] || fail "said: $(cat err)"

# ---- The jobs of one key run in turn, also across retries and later deliveries.
expect 0 "$WALRUS" group create sorted --ordered --max-deliveries 3 --backoff 1ms --dead-letter failed
for n in $(seq 12); do printf '%s\n' "a:$n" "b:$n" "c:$n"; done | expect 0 "$WALRUS" produce --key-separator : keyed
expect 0 "$WALRUS" consume -g sorted -j 5 --retries 1 --backoff 1ms keyed -- sh -c '
    case $1.$WALRUS_ENTRY_DELIVERY.$WALRUS_ENTRY_ATTEMPT in 3.1.1 | 7.1.*) exit 1 ;; esac
    echo "$1" >>"key-$WALRUS_ENTRY_KEY"; echo "$1" >>"key-$WALRUS_ENTRY_KEY"' sh {}
for key in a b c; do
    seq 12 | sed p | cmp - key-$key || fail "key $key: $(xargs <key-$key)"
done

# ---- A signal reaches all jobs, and so does the guard of a worker that is killed.
are_gone() { ! sed 's|.*|/proc/&/status|' began | xargs grep -hs '^State:.[^Z]' | grep -q .; }
for signal in TERM KILL; do
    add $signal 4
    begin
    "$WALRUS" consume -j 3 --exec "$await_go" $signal 2>err &
    worker=$!
    until_true has_lines began 3 || fail "three jobs did not start"
    kill -s $signal $worker
    wait $worker 2>/dev/null
    [ "$(kill -l $?)" = $signal ] || fail "SIG$signal did not end the worker"
    in_turn "$WALRUS" consume --exec 'echo $WALRUS_ENTRY_DELIVERY' $signal
    are_gone || fail "jobs have outlived SIG$signal"
    [ "$(xargs <out)" = "$([ $signal = KILL ] && echo 2 2 2 1 || echo 1 1 1 1)" ] || fail "deliveries: $(xargs <out)"
done
add finishing 4
begin
"$WALRUS" consume -j 3 --stop-timeout 10m --exec "$await_go" finishing 2>err &
worker=$!
until_true has_lines began 3 || fail "three jobs did not start"
kill $worker
until_true grep -q 'waiting up to' err || fail "the worker does not wait"
touch go
wait $worker
[ "$? $(left finishing)" = "143 4" ] || fail "left after --stop-timeout: $(left finishing)"

# ---- Large entries need a feeder each.
printf '%2000000s\n' 1 2 3 4 | expect 0 "$WALRUS" produce large
expect 0 "$WALRUS" consume -j 4 large -- wc -c
out_is <(printf '2000001\n%.0s' 1 2 3 4)

# ---- Lines stay whole on both streams, however long they are and however they are written.
torn='for size in 1 3000 200000; do printf "%${size}s" | tr " " $1; sleep 0.05; echo $1; done'
is_whole() { [ "$(grep -cxE '1+|2+|3+|4+' "$1")" = "$2" ] && [ "$(wc -c <"$1")" = $((203007 * $2 / 3)) ]; }
add torn 4
for group in apart joined joined2; do expect 0 "$WALRUS" group create $group; done
expect 0 "$WALRUS" consume -g apart -j 4 torn --exec "$torn; $torn >&2"
{ is_whole out 12 && is_whole err 12; } || fail "torn lines in files"
for letters in '' --dead-letter=torn-failed; do
    "$WALRUS" consume -g "joined${letters:+2}" -j 4 ${letters:+"$letters"} torn --exec "$torn; $torn >&2" 2>&1 | cat >out
    is_whole out 24 || fail "torn lines in a pipe $letters"
done
# Output that cannot be written finishes no job.
"$WALRUS" consume -j 2 -g default torn -- echo {} >/dev/full 2>err
[ $? = 69 ] || fail "a full output"
err_has "cannot write the command's output: No space"
[ "$(left torn)" = "1 2 3 4" ] || fail "left: $(left torn)"

# ---- An earlier topic comes first, with or without a command.
expect 0 "$WALRUS" topic create --partitions 2 middle
for command in '' '-- cat'; do
    add low 2 && add middle 3 && add high 2
    # shellcheck disable=SC2086
    expect 0 "$WALRUS" consume -f '%t\n' high middle low $command
    [ "$(cut -d/ -f1 out | xargs)" = "high high middle middle middle low low" ] || fail "order: $(xargs <out)"
done
# The next job of a key comes before a later topic, also when all slots were taken.
printf 'k:%s\n' 1 2 3 | expect 0 "$WALRUS" produce --key-separator : first
add second 3
begin
expect 0 timeout 60 "$WALRUS" consume -g sorted -j 2 first second --exec '
    case $WALRUS_ENTRY_KEY$(cat) in k3) touch go ;; k?) ;; *) '"$await_go"' ;; esac'
add low 1
expect 69 "$WALRUS" consume high low -- false
err_has "low: entry 4 was given back"
expect 66 "$WALRUS" consume low missing
expect 64 "$WALRUS" consume high low --dead-letter low -- true
[ "$(left low)" = 1 ] || fail "left: $(left low)"

for options in '-j 2' '-j 0 --exec true' '-j x --exec true' '-j 1025 --exec true'; do
    # shellcheck disable=SC2086
    expect 64 "$WALRUS" consume $options low
done
expect 64 prlimit --nofile=100 "$WALRUS" consume -j 50 low -- true
err_has "ulimit -n"

finish
