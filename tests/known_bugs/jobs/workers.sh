#!/bin/bash
# `walrus consume --exec` and the processes of its jobs.
# shellcheck disable=SC2016 # the job's shell expands its command
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

in_container() {
    exec unshare --pid --fork --kill-child --mount-proc "$@"
}

cancelled_command_ends_before_its_key_goes_on() {
    start
    cat >job <<'END'
read -r step
[ "$step" != hang ] || { echo $$ >hanging; exec sleep 600; }
if grep -qs '^State:.[^Z]' "/proc/$(cat hanging)/status"; then echo running; else echo ended; fi >seen
END
    require "$WALRUS" group config default --ordered --dead-letter failed
    printf '%s\n' key:hang key:next | require "$WALRUS" produce --key-separator : t
    for _ in 1 2; do
        "$WALRUS" consume --follow --exec 'exec sh job' t &
    done
    require eventually test -s hanging
    require "$WALRUS" job cancel t 0
    require eventually test -s seen
    expect "the cancelled command when the next job starts" ended "$(<seen)"
}

# strace holds the worker in the call that starts the job, so the guard can know the job only by its environment.
job_of_a_killed_worker_ends() {
    local tracer worker guard
    needs_root "a worker that is killed"
    strace -o /dev/null true || skip "needs strace, and the right to use ptrace"
    start
    echo job >>mnt/t
    strace -o trace -e trace=clone3,vfork -e inject=clone3,vfork:delay_exit=80s \
        "$WALRUS" -D mnt consume --exec 'exec env -i /bin/sh -c "echo \$\$ >job; exec sleep 600"' t &
    tracer=$!
    require eventually test -s job
    grep -qE 'clone3|vfork' trace || skip "the worker starts its job with another system call here"
    worker=$(pgrep -P "$tracer" -x walrus)
    guard=$(require pgrep -P "$worker" -x job-guard) || exit
    require kill -9 "$worker" "$tracer"
    has_ended() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }
    require eventually has_ended "$guard"
    within 2 has_ended "$(<job)" || { fail "the job runs on without its worker"; kill -9 "$(<job)"; }
}

# Each job leaves an orphan, and waits until that has closed its output. Then it counts the zombies.
first_process_leaves_no_zombies() {
    needs_root "a PID namespace"
    seq 10 | require "$WALRUS" produce t
    (in_container "$WALRUS" consume --exec ': "$(sleep 0.01 &)"; ps -e -o stat= | grep ^Z | wc -l >>zombies' t)
    require test "$(count_lines zombies)" = 10
    [ "$(tail -n 1 zombies)" -le 2 ] || fail "10 jobs have left $(tail -n 1 zombies) zombies"
}

# The container shares the machine's name. The listing may show no pid, but never that of another process.
held_job_names_its_own_worker() {
    local worker shown
    needs_root "a PID namespace"
    start
    echo job >>mnt/t
    in_container "$WALRUS" consume --exec 'touch started; exec sleep 600' t &
    require eventually test -e started
    worker=$(pgrep -P $!)
    shown=$("$WALRUS" job ls t | sed -n "s/.*pid \([0-9]*\) on $(uname -n) .*/\1/p")
    [ -z "$shown" ] || expect "the worker's pid" "$worker" "$shown"
}

mistyped_command_blames_no_job() {
    local name
    echo true >not-executable
    for name in missing not-executable; do
        seq 3 | require "$WALRUS" produce "$name"
        "$WALRUS" consume --exec "./$name" --dead-letter failed "$name" &&
            fail "the worker of ./$name reports success"
        expect "jobs that wait after ./$name" "1 2 3" "$("$WALRUS" peek -n 3 "$name" | xargs)"
    done
}

# The command must get the job as its argument, or the user must learn where the job is.
placeholder_finishes_no_job_in_silence() {
    local job
    for job in 'rm -f {}' 'rm -f "$1"'; do
        touch file
        echo file | require "$WALRUS" produce t
        JOB=$job on_terminal '"$WALRUS" consume --exec "$JOB" t' >screen </dev/null
        [ ! -e file ] || grep -qE 'standard input|stdin' screen || fail "'$job' got no job and no hint: $(<screen)"
    done
}

run_case "$@"
