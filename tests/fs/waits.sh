# Sourced instead of lib.sh by the tests that wait for other processes, or that may leave out a part.
# shellcheck shell=bash
# shellcheck source=tests/fs/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# A script's Python code waits with wait_until() of support.checks.
export PYTHONPATH=$FS_TESTS/.. PYTHONDONTWRITEBYTECODE=1

has_root() { is_root || leave_out "a part needs root"; }
has_tool() { command -v "$1" >/dev/null || leave_out "a part needs $1"; }

# Conditions for `eventually`.
# prints WORDS COMMAND...: the command prints these words, on any number of lines.
prints() { [ "$("${@:2}" | xargs)" = "$1" ]; }
# has_lines COUNT FILE...: together the files have at least that many lines.
has_lines() { [ "$(cat "${@:2}" | wc -l)" -ge "$1" ]; }

# threads_of PID...: the status files of the threads of these processes and their children, but not of grandchildren.
threads_of() {
    local IFS=$',\n' pid
    for pid in "$@" $(pgrep -P "$*"); do
        [ ! -d "/proc/$pid" ] || printf '%s\n' "/proc/$pid"/task/*/status
    done
}

# are_asleep PID...: there was an instant at which no thread of these processes and their children had work.
# Each thread is asleep in two passes, and has not run between them.
# walrus-notify sleeps in state D while a caller that waits in write(2) or fsync(2) has the lock of its inode.
are_asleep() {
    local threads
    threads=$(threads_of "$@")
    # shellcheck disable=SC2086
    awk 'FNR == 1 {
            comm = FILENAME
            sub(/task.*/, "comm", comm)
            if (!(comm in names)) getline names[comm] <comm
            asleep = names[comm] == "walrus-notify" ? "SZD" : "SZ"
            close(comm)
        }
        /^State:/ && !index(asleep, $2) { exit 1 }
        /^voluntary_ctxt_switches:/ {
            if (FILENAME in switches && switches[FILENAME] != $2) exit 1
            switches[FILENAME] = $2
        }' $threads $threads </dev/null && [ "$threads" = "$(threads_of "$@")" ]
}

# settled PID...: waits until each process has exited or sleeps, and the daemon sleeps too.
# Work that waits for a timer, such as a periodic sync, may still be undone. Wait for its result with `eventually`.
settled() { eventually are_asleep "$@" "$(serving_process)" ${SERVER:+"$SERVER"}; }

# blocked PID...: as `settled`, but no process may have exited. So each sleeps in some call.
blocked() {
    local pid
    settled "$@" || return
    for pid; do
        grep -qs '^State:.[^Z]' "/proc/$pid/status" || fail "line ${BASH_LINENO[0]}: process $pid has exited instead of waiting"
    done
}
