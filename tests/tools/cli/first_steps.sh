#!/bin/bash
# What a new user tries: paths in options, commands inside a mount, and mistakes that must leave no new log.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2119 # start needs no options
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
unset WALRUS_DATA_DIR
start

walrus() { "$WALRUS" "$@"; }
inside() { (cd "$1" && "${@:2}"); }
letter_topic() { walrus -D mnt group ls --json | jq -r --arg name "$1" 'select(.group == $name) | .dead_letter'; }

# ---- every option that takes a topic takes a path
seq 3 >>mnt/jobs
walrus -D mnt group config default --max-deliveries 1 --dead-letter ./mnt/failed || fail "group config with a path"
walrus consume -n 1 --exec false ./mnt/jobs 2>/dev/null
expect "the dead letter" 1 "$(<mnt/failed)"
walrus group create --dead-letter ./mnt/a selected
expect "the path selects the log" a "$(letter_topic selected)"
walrus -D data group config selected dead-letter=./mnt/b
expect "with the data directory" b "$(letter_topic selected)"
refused "is in the mount $MNT" walrus -D other group create --dead-letter ./mnt/a elsewhere
refused "is in the mount $MNT" walrus -D data -k other group create --dead-letter ./mnt/a elsewhere
refused "invalid topic name" walrus group config selected --dead-letter ./mnt
refused "is in the mount $MNT" walrus consume --exec cat --output ./mnt/results jobs
walrus -D mnt consume -g default -n 1 --exec cat --output ./mnt/results jobs
expect "--output" 2 "$(<mnt/results)"
echo 0 >>mnt/again
walrus job redrive --all --from ./mnt/jobs --to ./mnt/again ./mnt/failed >/dev/null
expect "--from and --to" "0 1" "$(xargs <mnt/again)"
walrus topic create --with ./mnt/jobs ./mnt/beside || fail "--with"
walrus dump --topic ./mnt/jobs >/dev/null || fail "--topic"
rm mnt/results
walrus topic restore --as ./mnt/back ./mnt/results >/dev/null
expect "--as" 2 "$(<mnt/back)"

# ---- later commands without -D would use a stray log, instead of failing
refused "-D MOUNTPOINT" walrus group create ./mnt/billing
refused "invalid group name" walrus group create .bad
refused "needs a dead-letter topic" walrus group create --max-deliveries 3 billing
refused "selects the log" walrus topic create --with missing new
refused "invalid group name" walrus import -g a/b .
expect "stray logs" "" "$(ls -d wal_files other data/other 2>/dev/null)"
refused "invalid group name" walrus -D mnt group create .bad good
walrus -D mnt group rm good || fail "an invalid name has stopped the valid one"

# ---- inside a mount
mkdir mnt/logs
echo below >>mnt/logs/jobs
expect "a name" "1 2 3" "$(inside mnt walrus cat jobs | xargs)"
inside mnt walrus produce logs/new <<<a
expect "a new topic" a "$(<mnt/logs/new)"
expect "no topic" "jobs logs/jobs" "$(inside mnt/logs walrus topic ls | grep jobs | xargs)"
refused "write ./jobs for the topic in this directory, or give -D $MNT" inside mnt/logs walrus topic rm jobs
expect "a path" below "$(inside mnt/logs walrus cat ./jobs)"
walrus -D named produce jobs <<<named 2>/dev/null
expect "-D wins" named "$(inside mnt walrus -D ../named cat jobs)"
expect "the variable wins" named "$(WALRUS_DATA_DIR=$WORK/named inside mnt/logs walrus cat jobs)"
WALRUS_INSTANCE_KEY=other refused "does not show the instance" inside mnt walrus topic rm jobs
mkdir mnt/wal_files
refused "-D MOUNTPOINT" inside mnt walrus cat jobs
if is_root && mount --bind named mnt/wal_files; then
    expect "an existing wal_files wins" named "$(inside mnt walrus cat jobs)"
    umount mnt/wal_files
else
    leave_out "a log on top of the mount, which needs root"
fi
rmdir mnt/wal_files

# ---- a path to a directory, or to the mount
expect "a directory" "below a" "$(walrus cat ./mnt/logs/ | xargs)"
expect "the mount" "again back failed jobs logs/jobs logs/new" "$(walrus tail -n 1 --format '%t\n' ./mnt | xargs)"

# ---- a busy mount
exec 5<mnt/jobs
refused "$$ (" walrus umount mnt
exec 5<&-
refused "in use by process" inside mnt/logs walrus umount "$MNT"

# ---- tail -f of a directory repeats nothing after a rotation, also without the control socket
mkdir mnt/rotated
refused "has no topics" walrus tail ./mnt/rotated
echo 1 >>mnt/rotated/a
"$WALRUS" tail -f --format '%s\n' ./mnt/rotated >direct &
followers=($!)
outputs=(direct)
if is_root && unshare --mount true 2>/dev/null; then
    unshare --mount sh -c 'mount -t tmpfs none data && exec "$@"' sh "$WALRUS" tail -f --format '%s\n' ./mnt/rotated >hidden &
    followers+=($!)
    outputs+=(hidden)
else
    leave_out "a follower that cannot reach the data directory, which needs root"
fi
for number in 1 2 3 4 5 6; do
    for output in "${outputs[@]}"; do
        holds_in_time grep -qx $number "$output" || fail "tail -f does not show $number in $output"
    done
    case $number in
    1) mv mnt/rotated/a mnt/rotated/a.1 ;;
    2) mv mnt/rotated/a.1 mnt/rotated/a.2 && mv mnt/rotated/a mnt/rotated/a.1 ;;
    3) mv mnt/rotated/a mnt/outside ;;
    4)
        mv mnt/rotated/a mnt/elsewhere && walrus topic create --partitions 2 ./mnt/rotated/a && echo 5 >>mnt/rotated/a/1
        continue
        ;;
    5)
        kill -STOP "${followers[@]}" # they must not see the new name before the split
        mv mnt/rotated/a.2 mnt/rotated/b && walrus topic grow --partitions 2 ./mnt/rotated/b && echo 6 >>mnt/rotated/b/1
        kill -CONT "${followers[@]}"
        continue
        ;;
    6) break ;;
    esac
    echo $((number + 1)) >>mnt/rotated/a
done
kill "${followers[@]}"
wait "${followers[@]}"
for output in "${outputs[@]}"; do
    expect "the output in $output" "1 2 3 4 5 6" "$(xargs <"$output")"
done

# ---- inside the mount of an instance
mkdir keyed
"$WALRUSFS" keyed-data keyed -o key=one || fail "cannot mount an instance"
echo mine >>keyed/t
expect "the mount's own key" mine "$(WALRUS_INSTANCE_KEY=one inside keyed walrus cat t)"
walrus umount keyed

# ---- the help of the mount
help=$("$WALRUSFS" --help)
[[ $help == *"-o guard"*EPERM*"-o ro"* ]] || fail "the help does not say why rm fails after -o guard"
[[ $help =~ 0\.[0-9]+\.[0-9]+ ]] && fail "the help names the version ${BASH_REMATCH[0]}"
finish
