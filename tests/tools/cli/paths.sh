#!/bin/bash
# A mount names a log, and a path names a topic. Other users get exactly the permissions that the mount gives them.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2016,SC2317 # the job expands its own command; conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
[ "$(id -u)" -eq 0 ] || skip "needs root, to be somebody else"
command -v setpriv >/dev/null || skip "no setpriv"
: "${WALRUS:=walrus}"
setup
chmod 755 "$WORK"
cd "$WORK" || exit 99
unset WALRUS_DATA_DIR
cp "$(command -v "$WALRUS")" walrus
mkdir -m 777 scratch
start -o allow_other,key=second,batch_bytes=4M

OTHER=(setpriv --reuid 4242 --regid 4242 --groups 5000 ./walrus)
other() { "${OTHER[@]}" "$@"; }
code_of() { "$@" >/dev/null 2>said; echo $?; }
new() { seq 3 >>"mnt/$1" && chown "${3-0:0}" "mnt/$1" && chmod "$2" "mnt/$1"; }

# ---- the owner
new jobs 666
ln -s mnt link
expect "-D" "1 2 3" "$(./walrus -D mnt cat jobs | xargs)"
expect "the variable" "1 2 3" "$(WALRUS_DATA_DIR=link/ ./walrus cat jobs | xargs)"
expect "paths" "3 3 3" "$({ ./walrus tail -n 1 "$MNT/jobs"; ./walrus tail -n 1 ./link/jobs
    (cd scratch && ../walrus tail -n 1 ../mnt//jobs); } | xargs)"
echo a | ./walrus produce ./mnt/new/space/t
expect "a new topic" a "$(cat mnt/new/space/t)"
expect "listings" "jobs new/space/t new/space/t" "$({ ./walrus topic ls ./mnt; ./walrus topic ls ./mnt/new/; } | xargs)"
expect "outside a mount" 64 "$(code_of ./walrus produce ./scratch/t </dev/null)"
expect "a control file" 64 "$(code_of ./walrus cat ./mnt/.consume/jobs)"
expect "the mount as a topic" 64 "$(code_of ./walrus topic purge ./mnt)"
expect "names and paths" 64 "$(code_of ./walrus topic rm jobs ./mnt/new/space/t)"
expect "another key" 64 "$(code_of ./walrus -k first cat ./mnt/jobs)"
expect "its own dead letters" 64 "$(code_of ./walrus consume --exec false --dead-letter ./mnt/jobs ./mnt/jobs)"
expect "the owner's commands" 0 "$(code_of ./walrus -D mnt group create --consistency at-least-once:2 loose)"
expect "logs that were created by the way" "" "$(ls -A scratch; ls -d wal_files 2>/dev/null)"

# ---- once a log is named, a path without ./ could also be a name, so it is refused
./walrus -D scratch/log topic create other 2>/dev/null
for log in mnt scratch/log; do
    for command in produce "topic info" "topic rm"; do
        # shellcheck disable=SC2086 # a command may have two words
        expect "$command in $log" 64 "$(WALRUS_QUIET=1 WALRUS_DATA_DIR=$log code_of ./walrus $command mnt/jobs <<<a)"
        expect "its advice" 1 "$(grep -c 'write \./mnt/jobs' said)"
    done
done
expect "the value of an option" 64 "$(code_of ./walrus -D scratch/log group create --dead-letter mnt/dead noted)"
expect "its advice" 1 "$(grep -c 'write \./mnt/dead' said)"
expect "a namespace" "" "$(cd mnt && ../walrus -D . cat new/space/t 2>&1 >/dev/null)"
expect "a plain directory" "" "$(./walrus -D scratch/log produce scratch/t 2>&1 <<<a)"
rm -r scratch/log
[ ! -e mnt/mnt ] || fail "a path became a name"

# ---- each command needs what the mount needs: read, write, both
mkdir -m 700 mnt/closed
while read -r name mode owner reads writes consumes; do
    new "$name" "$mode" "$owner"
    for command in cat tail peek "cursor get" "topic info"; do
        # shellcheck disable=SC2086
        [ "$command$mode" = "topic info622" ] || expect "$command $name" "$reads" "$(code_of other $command "./mnt/$name")"
    done
    expect "consume $name" "$consumes" "$(code_of other consume -n 1 "./mnt/$name")"
    expect "a worker on $name" "$consumes" "$(code_of other consume -n 1 --exec cat "./mnt/$name")"
    expect "cursor of $name" $((consumes == 0 ? 2 : 0)) "$(cat "mnt/.cursor/$name")"
    expect "cursor set $name" "$consumes" "$(code_of other cursor set "./mnt/$name" begin)"
    expect "produce $name" "$writes" "$(code_of other produce "./mnt/$name" <<<4)"
    expect "produce much to $name" "$writes" "$(printf '%9000s\n' 5 | code_of other produce "./mnt/$name")"
    expect "batch $name" "$writes" "$(printf '%s\t6\njobs\tx\nCOMMIT\n' "$name" | code_of other -D mnt batch)"
    expect "topic config $name" "$writes" "$(code_of other topic config "./mnt/$name" retention=all)"
    expect "trim $name" "$writes" "$(code_of other trim "./mnt/$name" 1)"
    expect "entries of $name" "$([ "$writes" = 0 ] && echo 2 3 4 5 6 || echo 1 2 3)" "$(xargs <"mnt/$name")"
    expect "topic rm $name" 77 "$(code_of other topic rm "./mnt/$name")"
done <<'TABLE'
open 666 0:0 0 0 0
team 660 0:5000 0 0 0
readable 644 0:0 0 77 77
letterbox 622 0:0 77 0 77
private 660 0:6000 77 77 77
closed/t 666 0:0 77 77 77
TABLE
for command in "group config loose --max-deliveries 1 --dead-letter x" "group create mine" "group rm loose" check dump \
    "topic purge --all" "topic ls --deleted" "cursor rm jobs" "topic create mine"; do
    # shellcheck disable=SC2086
    expect "$command" 77 "$(code_of other -D mnt $command)"
done
[ "${WALRUS_HAS_NETWORK-}" = 0 ] || expect "cluster status" 77 "$(code_of other -D mnt cluster status)"
expect "the data directory" 77 "$(code_of other -D data -k second cat jobs)"
grep -qF -- "-D $MNT" said || fail "no word of the mount: $(cat said)"
expect "topics in reports" "jobs new/space/t open readable team" \
    "$(other -D mnt stat --json | jq -r '.topic // empty' | xargs)"
other -D mnt group describe default >described || fail "group describe"
grep -q team described || fail "group describe lacks a topic"
grep -q 'private\|closed' described && fail "group describe shows a private topic"
timeless() { sed 's/"lag_ns":[0-9]*/"lag_ns"/g'; }
expect "the same report" "$(./walrus topic info --json ./mnt/open | timeless)" \
    "$(other topic info --json ./mnt/open | timeless)"

# ---- names in a directory of everybody's; a large entry; groups
mkdir -m 1777 mnt/all
python3 -c 'import os, random, sys; sys.stdout.buffer.write(random.Random(os.environ.get("WALRUS_TEST_SEED")).randbytes(3000000))' >large
other produce --whole-file ./mnt/all/my/blobs large || fail "produce a file"
expect "a new topic" "4242 644 framing=write" "$(stat -c '%u %a' mnt/all/my/blobs) $(grep framing mnt/.config/all/my/blobs)"
same "cat" large <(other cat ./mnt/all/my/blobs)
same "a job" large <(other consume --exec cat ./mnt/all/my/blobs)
expect "beyond batch_bytes" 64 "$(cat large large | code_of other produce --whole-file ./mnt/all/my/blobs)"
grep -q batch_bytes said || fail "no word of the limit: $(cat said)"
other topic rm ./mnt/all/my/blobs ./mnt/all/my || fail "topic rm"
expect "at least once" "2 3 3" "$({ other consume -g loose -n 2 ./mnt/open; cat mnt/.cursor/@loose/open; } | xargs)"
expect "a missing group" 66 "$(code_of other consume -g none ./mnt/open)"
expect "a missing topic" 66 "$(code_of other cat ./mnt/none)"

# ---- a container that has the mount, and another log where the mount's data directory is
if unshare -m true 2>/dev/null; then
    expect "in a container" 1 "$(unshare -m sh -c 'mount -t tmpfs -o mode=700 none data &&
        echo other | ./walrus -D data -k second produce jobs 2>/dev/null && ./walrus cat -n 1 ./mnt/jobs')"
else
    echo "skipped: the container needs a mount namespace" >&2
fi

# ---- dead letters
new failing 666
new guarded 644
expect "a dead-letter topic of root" 77 "$(code_of other consume --exec false --dead-letter guarded ./mnt/failing)"
expect "or in its directory" 77 "$(code_of other consume --exec false --dead-letter failed ./mnt/failing)"
expect "with a limit" 77 "$(code_of other consume --exec false --max-deliveries 4 --dead-letter guarded ./mnt/failing)"
expect "nothing has moved" "1 2 3 1 2 3" "$(cat mnt/guarded mnt/.peek/failing | xargs)"
other consume -n 1 --exec false --dead-letter ./mnt/all/failed ./mnt/failing 2>/dev/null
other consume --exec false --max-deliveries 2 --dead-letter ./mnt/all/later ./mnt/failing 2>/dev/null
expect "the user's own" "4242 4242 1 2 3" "$({ stat -c %u mnt/all/{failed,later}; cat mnt/all/{failed,later}; } | xargs)"

# ---- a worker outlasts a restart and a crash, and finds a mount that comes later
stop
job='exec flock -n scratch/busy sh -c "echo \$WALRUS_ENTRY_DELIVERY >>scratch/began; until [ -e go ]; do sleep 0.02; done"'
runs() { [ "$(wc -l <scratch/began)" = "$1" ]; }
"${OTHER[@]}" consume --follow --served -n 1 --exec "$job" ./mnt/team 2>said &
worker=$!
eventually grep -q 'waiting for a daemon' said
start -o allow_other,key=second
eventually runs 1
crash
eventually flock -n scratch/busy true
start -o allow_other,key=second,transport=plain
eventually runs 2
./walrus restart mnt >/dev/null 2>&1 || fail "restart"
expect "held across the restart" 3 "$(./walrus consume -n 1 ./mnt/team)"
touch go
wait "$worker"
expect "the worker's exit code" 0 $?
expect "deliveries, and what is left" "1 2 4" "$({ cat scratch/began; head -n 1 mnt/.peek/team; } | xargs)"
finish
