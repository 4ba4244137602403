#!/bin/bash
# The processes of a job end when the job is taken away or its worker fails, also in a container.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2119,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start

# The job `hang` leaves its pid in the file `hanging`. Any other job prints its text.
cat >job <<'END'
read -r step
[ "$step.$(cat hanging 2>/dev/null)" != hang. ] || { echo $$ >hanging; exec sleep 600; }
echo "$step"
END
start_hanging() { # TOPIC COMMAND...: sets worker
    rm -f hanging
    echo hang >>"mnt/$1"
    "${@:2}" "$1" --exec 'exec sh job' >ran 2>said &
    worker=$!
    eventually test -s hanging
}
has_run() { [ "$(xargs <ran)" = "$1" ]; }
command_has_ended() { process_has_exited "$(<hanging)"; }

# ---- With -j, a success is acknowledged while the jobs that started after it still run.
seq 3 >>mnt/wide
"$WALRUS" consume -j 2 wide --exec 'read -r n; until [ $n = 1 ] || [ -e end-wide ]; do sleep 0.02; done' &
worker=$!
holds_the_later_jobs() { [ "$("$WALRUS" job ls --json --state held wide | jq .sequence | xargs)" = "1 2" ]; }
eventually holds_the_later_jobs
touch end-wide
wait $worker
expect "the exit code" 0 $?

# ---- A cancel or a move of the cursor ends the command. The worker goes on, and the job counts for -n.
for steer in 'job cancel t 0' 'cursor set t end'; do
    start_hanging t "$WALRUS" consume --follow -n 2
    # shellcheck disable=SC2086
    "$WALRUS" $steer >/dev/null 2>&1 || fail "$steer"
    eventually command_has_ended
    echo next >>mnt/t
    wait $worker
    expect "after $steer" "0 next" "$? $(<ran)"
    grep -q 'ended the command' said || fail "the worker said: $(<said)"
done

# ---- -n also limits commands that take their own job away.
seq 3 >>mnt/own
expect "runs with -n 1" 1 "$("$WALRUS" consume -n 1 own 2>/dev/null --exec 'cat
    "$WALRUS" job cancel own $WALRUS_ENTRY_SEQUENCE >&2; exec sleep 600' | xargs)"
echo 1 >>mnt/rewound
expect "runs with -j 2 -n 2" "1 1" "$("$WALRUS" consume -j 2 -n 2 rewound 2>/dev/null --exec 'cat; echo >>rewinds
    [ "$(wc -l <rewinds)" = 4 ] || { "$WALRUS" cursor set rewound 0 >&2; exec sleep 600; }' | xargs)"

# ---- A command may finish if its job can reach no other worker. The witness is ended after the others were checked.
"$WALRUS" group create doomed
for topic in deleted trimmed renamed split witness; do echo $topic >>mnt/$topic; done
await_go='touch "began-$(cat)"; until [ -e go ]; do sleep 0.02; done; echo finished'
"$WALRUS" consume -j 5 -n 5 deleted trimmed renamed split witness --exec "$await_go" >ran 2>said &
worker=$!
echo group >>mnt/ungrouped
"$WALRUS" consume -g doomed ungrouped --exec "$await_go" >ran-too 2>/dev/null &
other=$!
for topic in deleted trimmed renamed split witness group; do eventually test -e began-$topic; done
for change in 'restart mnt' 'group rm doomed' 'topic rm deleted' 'trim trimmed end' 'topic rename renamed moved' \
    'topic grow --partitions 2 split' 'job cancel witness 0'; do
    # shellcheck disable=SC2086
    "$WALRUS" $change >/dev/null 2>problem || fail "$change: $(<problem)"
done
eventually grep -q 'witness.*ended the command' said
touch go
wait $worker $other
expect "the commands that have finished" 5 "$(cat ran ran-too | wc -l)"
rm go

# ---- In an ordered group, the next job of the key waits until the cancelled command is gone, also after a restart.
"$WALRUS" group create sorted --ordered
printf 'key:%s\n' hang next | "$WALRUS" produce --key-separator : keyed
rm hanging
"$WALRUS" consume -g sorted --kill-after 10m --exec 'trap "touch told" TERM; echo $$ >hanging
    until [ -e go ]; do sleep 0.02; done' -n 2 --follow keyed 2>said &
worker=$!
eventually test -s hanging
"$WALRUS" restart mnt >/dev/null 2>&1 || fail "restart"
"$WALRUS" job cancel -g sorted keyed 0 >/dev/null 2>&1
expect "the next job at the cancel" "" "$("$WALRUS" consume -g sorted keyed)"
eventually test -e told
expect "the next job while the command is ending" "" "$("$WALRUS" consume -g sorted keyed)"
touch go
wait $worker
expect "the worker, and what it has left" "0 " "$? $("$WALRUS" peek -g sorted keyed)"

# ---- A command that ends before its worker has noticed the cancel frees its key too.
printf 'key:%s\n' first second | "$WALRUS" produce --key-separator : quick
expect "jobs around a cancel" "first second" "$("$WALRUS" consume -g sorted quick --exec 'cat
    [ $WALRUS_ENTRY_SEQUENCE = 1 ] || "$WALRUS" job cancel -g sorted quick 0 >&2' 2>/dev/null | xargs)"

# ---- A worker that gets its own job again runs it once at a time, and acknowledges the new run.
start_hanging again "$WALRUS" consume -j 2
"$WALRUS" cursor set again 0 >/dev/null
wait $worker
expect "after a move back" "0 hang " "$? $(<ran) $(<mnt/.peek/again)"
command_has_ended || fail "the first run goes on"

# ---- A command that starts late gets a later deadline, or does not start if its job is lost. Here each worker has taken
# its job again, and waits for the earlier run.
is_held() { [ -n "$("$WALRUS" job ls --json --state held "$1")" ]; }
rm go
workers=()
for topic in late lost; do
    echo job >>mnt/$topic
    "$WALRUS" consume -j 2 --job-timeout 1h --kill-after 10m $topic 2>/dev/null --exec "topic=$topic"'
        [ ! -e go ] || exec "$WALRUS" job ls --json --state held $topic >second-$topic
        trap "" TERM; touch first-$topic; until [ -e go ]; do sleep 0.1; done' &
    workers+=($!)
    eventually test -e first-$topic
    "$WALRUS" cursor set $topic 0 >/dev/null
    eventually is_held $topic
done
taken=$(date +%s)
sleep 5 # more than a worker lets pass without asking for time
"$WALRUS" job cancel lost 0 >/dev/null 2>&1
touch go
wait "${workers[@]}"
seconds=$(($(jq '.due_ns / 1e9 | floor' second-late) - taken))
((seconds > 3600 + 600 + 10 + 3)) || fail "the deadline comes $seconds seconds after the take"
[ ! -e second-lost ] || fail "the command of a lost job was started"

# ---- A free slot gets new jobs, and a job for an earlier topic overtakes the others.
touch mnt/urgent
start_hanging usual "$WALRUS" consume -j 2 --follow urgent
echo free >>mnt/usual
eventually has_run free
kill $worker
wait $worker
seq 3 >>mnt/backlog
expect "the order" "1 now 2 3" "$("$WALRUS" consume urgent backlog --exec 'read -r n; echo $n
    [ $n != 1 ] || echo now >>mnt/urgent' | xargs)"

# ---- The guard ends a command past its timeout if the worker is frozen.
rm hanging
echo hang >>mnt/frozen
"$WALRUS" consume --job-timeout 1s --kill-after 0 --exec 'trap "" TERM; echo $$ >hanging; kill -STOP $PPID; exec sleep 600' \
    frozen 2>said &
worker=$!
holds_in_time grep -qs -e '^State:.T' -e 'did not finish' "/proc/$worker/status" said
if grep -qs '^State:.T' "/proc/$worker/status" || leave_out "a frozen worker: the job timed out before it ran"; then
    eventually command_has_ended
    kill -CONT $worker
fi
wait $worker

# ---- A guard that was killed is replaced for the next job.
printf 'first\nhang\n' >>mnt/guarded
rm -f hanging
"$WALRUS" consume guarded --exec '[ $WALRUS_ENTRY_SEQUENCE = 0 ] || exec sh job
    until guard=$(pgrep -P $PPID -x job-guard); do sleep 0.02; done
    kill -9 $guard; while [ -e /proc/$guard ]; do sleep 0.02; done' &
worker=$!
eventually test -s hanging
kill -9 $worker
wait $worker 2>/dev/null
eventually command_has_ended

# ---- The guard knows a job although the worker dies in the call that starts it, and the job drops its environment.
if strace -o /dev/null true 2>/dev/null || leave_out "a kill during a start needs strace"; then
    rm hanging
    echo hang >>mnt/starting
    strace -f -o trace -e trace=vfork -e inject=vfork:delay_exit=80s \
        "$WALRUS" consume starting -- env -i /bin/sh -c 'echo $PPID >worker; echo $$ >hanging; exec sleep 600' 2>/dev/null &
    tracer=$!
    eventually test -s hanging
    kill -9 "$(<worker)" $tracer
    wait $tracer 2>/dev/null
    eventually command_has_ended
fi

# ---- As a container's first process, the worker reaps orphans, has its true pid listed, and stops at a signal.
if unshare --pid --fork --mount-proc true 2>/dev/null || leave_out "a container needs root"; then
    in_container() { exec unshare --pid --fork --kill-child --mount-proc "$@"; }
    has_no_zombies() { ! pgrep -r Z -P "$1"; }
    seq 5 >>mnt/orphans
    in_container "$WALRUS" consume -j 2 --follow --exec 'x=$(sleep 0.01 &); cat' orphans >ran &
    box=$!
    has_run_all() { [ "$(wc -l <ran)" = 5 ]; }
    eventually has_run_all
    first=$(pgrep -P $box)
    eventually has_no_zombies "$first"
    kill "$first"
    wait $box
    expect "the exit code after SIGTERM, which cannot end the first process" 0 $?

    # Only the mount shows the log to the second container.
    for hidden in "$WORK/nothing" "$DATA"; do
        mkdir -p "$hidden"
        start_hanging ./boxed in_container sh -c 'mount -t tmpfs none "$0" && topic=$2 && exec "$1" consume "./mnt/$topic" "$3" "$4"' \
            "$hidden" "$WALRUS"
        first=$(pgrep -P $worker)
        expect "the listed worker" "$first" "$("$WALRUS" job ls --json --state held boxed | jq .pid)"
        kill "$first"
        wait $worker
    done
fi
finish
