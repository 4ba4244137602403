#!/bin/bash
# The queue settings of a group as consumers of the mount meet them, and what `group describe` reports.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
export WALRUS_RETENTION=all
setup
chmod 755 "$WORK"
start -o allow_other
export WALRUS_DATA_DIR=$DATA
cd "$MNT" || exit 99

# field GROUP TOPIC EXPRESSION: of the cursor `c` in `group describe --json`
field() {
    "$WALRUS" group describe "$1" --json | python3 -c '
import json, sys
print(*[eval(sys.argv[2]) for c in map(json.loads, sys.stdin) if c["topic"] == sys.argv[1]])' "$2" "$3"
}

# ---- Settings are changed one by one, and a refused change leaves nothing behind.
refused "needs a dead-letter topic" "$WALRUS" group create g --max-deliveries 2
"$WALRUS" group create @g --max-deliveries 2 --dead-letter ns/dead || fail "group create"
"$WALRUS" group config g --job-timeout 1h
expect "settings" "g strict (log) job-timeout=1h max-deliveries=2 dead-letter=ns/dead" "$("$WALRUS" group ls | tail -n 1 | xargs)"

# ---- nack and close both count as deliveries.
printf 'a\nb\nc\n' >>./jobs
exec 5<>.consume/@g/jobs
read -r job <&5 && echo nack >&5
read -r job <&5
expect "in flight, its age, redeliveries" "(1, True, 1)" "$(field g jobs 'c["in_flight"], c["oldest_age_ns"] > 0, c["redeliveries"]')"
echo nack >&5
expect "moved by the last nack" a "$(cat ns/dead)"
read -r job <&5 && echo nack >&5
read -r job <&5
read -r other <&5
expect "held" "b c" "$job $other"
exec 5>&- 5<>.consume/@g/jobs
read -r job <&5 && echo ack >&5
exec 5>&-
expect "moved after a close" "c; a b; 2" "$job; $(xargs <ns/dead); $(field g jobs 'c["dead_letters"]')"
grep -q "moved 1 entry to 'ns/dead'" .walrus/errors || fail "not noted: $(cat .walrus/errors)"

# ---- A hung holder loses its entry to a reader that waits. Its late ack fails, but covers what it still holds.
"$WALRUS" group create hasty --job-timeout 50ms
echo slow >>hung
exec 5<>.consume/@hasty/hung 6<>.consume/@hasty/hung
read -r job <&5
"$WALRUS" group config hasty --job-timeout none
read -r other <&6
expect "the other reader" slow "$other"
echo quick >>hung
read -r job <&5
refused "Numerical result out of range" bash -c 'echo ack >&5'
expect "lag after the late ack" 1 "$(field hasty hung 'c["lag"]')"
echo ack >&6 || fail "the ack of the new holder"
exec 5>&- 6>&-
expect "lag" 0 "$(field hasty hung 'c["lag"]')"

# ---- A worker needs no right on the dead-letter topic that root has set, unless its user may have chosen the name.
if has_root; then
    fail_job() {
        setpriv --reuid 4242 --regid 4242 --clear-groups bash -c 'exec 5<>.consume/@p/open; read -r job <&5 && echo nack >&5'
    }
    echo first >>open
    mkdir -m 1777 anyones && touch private anyones/taken && chown 4242 open
    "$WALRUS" group create p --max-deliveries 1 --dead-letter private
    fail_job || fail "a job of root's group"
    echo second >>open
    "$WALRUS" group config p --owner 4242
    fail_job || fail "a job of the user's group"
    expect "moved" "first second" "$(xargs <private)"
    echo forged >>open
    "$WALRUS" group config p --dead-letter anyones/taken
    fail_job || fail "the first delivery"
    refused "Permission denied" fail_job
    expect "nothing moved" "; forged" "$(cat anyones/taken); $(cat .peek/@p/open)"
    grep -q "may not write the dead-letter topic 'anyones/taken'" .walrus/errors || fail "not noted: $(cat .walrus/errors)"
    chmod 622 anyones/taken
    echo next >>open
    fail_job || fail "with the right to write"
    expect "moved" "forged next" "$(xargs <anyones/taken)"
fi

# ---- An overtaken consumer is told once, however it consumes.
for way in command drain hold nonblock; do
    seq 10 >>$way
    echo 1 >.cursor/$way
    "$WALRUS" trim $way 6 >/dev/null
    case $way in
    command) "$WALRUS" consume -n 1 $way 2>"$WORK/said" ;;
    drain) head -n 1 .drain/$way ;;
    hold) head -n 1 <>.consume/$way ;;
    nonblock) dd if=$way iflag=nonblock bs=2 count=1 status=none ;;
    esac >"$WORK/got"
    expect "first entry by $way" 7 "$(cat "$WORK/got")"
    expect "notes for $way" 1 "$(grep -c "group 'default' missed 5 entries of '$way'" .walrus/errors)"
    expect "told again after $way" "" "$("$WALRUS" consume $way 2>&1 >/dev/null)"
done
grep -q "missed 5 entries of 'command'" "$WORK/said" || fail "the command said: $(cat "$WORK/said")"
grep -q "missed 5 entries of 'drain'" "$WORK/stderr" || fail "the daemon said: $(cat "$WORK/stderr")"
expect "the last O_NONBLOCK consumer" "('dd', 6)" \
    "$(field default nonblock 'c["last_consumer"]["program"], c["last_consumer"]["first_sequence"]')"
"$WALRUS" group describe default | grep -q 'last O_NONBLOCK consumer: dd, pid .* from sequence 6$' || fail "not described"
cd /
finish
