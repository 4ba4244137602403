#!/bin/bash
# `walrus backup` of a busy mount, and `walrus check` of a copy that was made without it.
# shellcheck disable=SC2119,SC2153,SC2317 # lib.sh sets WALRUS and calls functions by name
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
command -v jq >/dev/null || skip "no jq"
setup
start
cd "$WORK" || exit 99

batch() { printf 'a\t%s\nb\t%s\nCOMMIT\n' "$1" "$1" >"$MNT/.batch"; }
has_more_than() { [ "$(wc -l <"$MNT/b")" -gt "$1" ]; }
status_of() { "$@" >/dev/null 2>&1; echo $?; }

# ---- a plain copy that caught one topic earlier than the other
batch 1 && sync "$MNT/a"
cp -a "$DATA" early 2>/dev/null
for number in 2 3 4; do batch "$number" && sync "$MNT/a"; done
cp -a "$DATA" mixed 2>/dev/null
read -r file at < <("$WALRUS" -D early dump --json |
    jq -r 'select(.kind == "block" and .topic == "b") | "\(.file) \(.file_offset / 4096)"')
dd if="early/$file" of="mixed/$file" bs=4096 skip="$at" seek="$at" count=1 conv=notrunc status=none
expect "check finds half a batch" 65 "$(status_of "$WALRUS" -D mixed check)"
expect "repair" 0 "$(status_of "$WALRUS" -D mixed check --repair)"
expect "check after the repair" 0 "$(status_of "$WALRUS" -D mixed check)"
expect "the repair keeps what is there" "1 2 3" "$("$WALRUS" -D mixed cat a | head -n 3 | xargs)"

# ---- backups while batches are written
seq 100000 >>"$MNT/large"
# Random bytes do not shrink, so the packer leaves them where the first backup has found them.
python3 -c 'import random, sys; sys.stdout.buffer.write(random.Random(sys.argv[1]).randbytes(4000000))' "$RANDOM" >>"$MNT/noise"
head -n 3 "$MNT/.drain/large" >/dev/null
cursor=$(cat "$MNT/.cursor/large")
(number=5; while [ ! -e stop ] && batch "$number"; do number=$((number + 1)); done) &
writer=$!
seen=4
for round in 1 2 3; do
    eventually has_more_than $((seen + 20))
    "$WALRUS" -D "$DATA" backup --json copy >report.json || fail "backup $round fails"
    expect "check of backup $round" 0 "$(status_of "$WALRUS" -D copy check)"
    count=$("$WALRUS" -D copy cat a | wc -l)
    [ "$count" -gt $((seen + 20)) ] || fail "backup $round has only $count batches"
    for topic in a b; do
        same "$topic in backup $round" <(seq "$count") <("$WALRUS" -D copy cat "$topic")
    done
    seen=$count
done
touch stop
wait "$writer"
expect "a later backup skips what it has" true "$(jq '.bytes - .copied_bytes > 3000000' report.json)"

# ---- the backup mounts
stop
DATA=$WORK/copy
start
same "entries" <(seq 100000) "$MNT/large"
expect "cursor" "$cursor" "$(cat "$MNT/.cursor/large")"
finish
