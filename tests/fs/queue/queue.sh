#!/bin/bash
# Workers beside a mount (walrus consume --follow --exec), and what happens around them: the daemon goes and comes, the topic is deleted,
# the group is moved.
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:=walrus}"
command -v jq >/dev/null || skip "no jq"
export WALRUS_DATA_DIR
setup
WALRUS_DATA_DIR=$DATA
start
cd "$WORK" || exit 99

# A job whose daemon ends between its output and its acknowledgement comes again, as it has to.
all_acknowledged() {
    "$WALRUS" group describe default --json | jq -se 'any(.topic == "jobs" and .durable == .end)'
}

# --- workers that are started again while the daemon is away keep it from nothing ---
echo job1 >>"$MNT/jobs"
while [ ! -e "$WORK/enough" ]; do "$WALRUS" consume --follow --exec 'cat >>done' jobs 2>>workers || sleep 0.1; done &
"$WALRUS" consume --follow --served --exec 'cat >>done' jobs 2>>workers & # outlives each daemon
served=$!
eventually grep -q job1 done || fail "no worker"
for how in stop crash; do
    eventually all_acknowledged || fail "not acknowledged before $how"
    $how
    echo "away-$how" | "$WALRUS" produce jobs
    eventually grep -q "away-$how" done || fail "no worker without a daemon"
    eventually all_acknowledged || fail "not acknowledged without a daemon"
    start || fail "the daemon did not get its log back"
    echo "$how" >>"$MNT/jobs"
    eventually grep -qx "$how" done || fail "no worker after $how"
done
expect "each once" "job1 away-stop stop away-crash crash" "$(xargs <done)"
eventually all_acknowledged
[ -z "$("$WALRUS" peek jobs)" ] || fail "jobs are left"
kill -0 $served || fail "the worker that waits for the daemon has ended: $(cat workers)"
stop
expect "nobody serves it" 69 "$("$WALRUS" consume --served jobs 2>/dev/null; echo $?)"
"$WALRUS" consume --served --timeout 300ms jobs 2>/dev/null
expect "nobody comes to serve it" 124 $?
start
: >"$WORK/enough"

# --- the group is moved while a worker is at it: it goes on from there ---
seq 3 >>"$MNT/moved"
"$WALRUS" consume --follow --exec 'read -r n; echo "$n" >>moved; until [ -e go ]; do sleep 0.01; done' moved 2>message &
worker=$!
eventually test -s moved || fail "no worker on it"
"$WALRUS" cursor set moved 0
: >go
eventually prints 3 "$WALRUS" cursor get moved
rm "$MNT/moved" "$MNT/jobs" # ends the other workers, too
wait $worker
expect "went on" "66 1 1 2 3" "$? $(xargs <moved)"
grep -q "entry 0 is no longer held by this consumer" message || fail "said: $(cat message)"

# --- what could not be passed on is not given back once the group was moved past it ---
# The first entries that are taken are more than a pipe holds, so some of them are still unwritten whenever the group is moved.
seq -f %01000g 3000 >>"$MNT/skipped"
{ "$WALRUS" consume skipped 2>message; echo $? >code; } | { head -c 1 >got; "$WALRUS" cursor set skipped end >/dev/null; }
expect "moved for good" "3000 141" "$("$WALRUS" cursor get skipped) $(cat code)"
grep -q "was not given back: the cursor of group 'default' was moved" message || fail "said: $(cat message)"

# --- the topic is deleted: whoever waits for more of it learns that ---
for command in "consume --follow" "tail -f"; do
    echo one >>"$MNT/gone"
    # shellcheck disable=SC2086
    "$WALRUS" $command gone >got 2>message &
    follower=$!
    eventually grep -q one got || fail "$command shows nothing"
    rm "$MNT/gone"
    wait $follower
    expect "$command of a topic that is deleted" 66 $?
    grep -q gone message || fail "$command said: $(cat message)"
done
finish
