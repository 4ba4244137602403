#!/bin/bash
# Reading .jobs takes about as much processor time as `walrus job ls`. The two take turns, so other load slows both alike.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
setup
start -o retention=all

# The fields are the user and system time of a process, and of its children.
ticks() { cat "/proc/$(serving_process)/stat" "/proc/$$/stat" | awk '{ sum += $14 + $15 + $16 + $17 } END { print sum }'; }

seq 30000 >>"$MNT/jobs"
file_ticks=0
command_ticks=0
for _ in {1..8}; do
    before=$(ticks)
    "$WALRUS" -D "$DATA" job ls jobs >/dev/null || fail "job ls"
    between=$(ticks)
    cat "$MNT/.jobs/jobs" >/dev/null || fail "reading .jobs"
    command_ticks=$((command_ticks + between - before))
    file_ticks=$((file_ticks + $(ticks) - between))
done
echo ".jobs took $file_ticks ticks, and job ls $command_ticks"
[ "$file_ticks" -le $((3 * command_ticks)) ] || fail ".jobs is much slower than job ls"
finish
