#!/bin/bash
# A small disk fills up through a neighbour, a runaway topic, and a queue without settings. Logs that only readers have used keep
# every line, and the queue goes on. With the argument `kafka`, one of the readers is kcat.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317 # conditions and the trap are called by name
. "$(dirname "$0")/../lib.sh"
: "${WALRUS:?}"
is_root || skip "needs root, for a small tmpfs"
logs=(piped filtered copied shipped)
options=()
if [ "${1-}" = kafka ]; then
    command -v kcat >/dev/null || skip "no kcat"
    logs+=(streamed)
    options=(--kafka-port 9092)
fi
setup
cd "$WORK" || exit 99
mkdir disk
mount -t tmpfs -o size=56m walrus-test disk || skip "no tmpfs can be mounted"
trap 'umount -l "$WORK/disk"; cleanup' EXIT
DATA=$WORK/disk/data
export WALRUS_DATA_DIR=$DATA

# noise BYTES: lines that hardly compress.
noise() {
    python3 -c 'import base64, random, sys
sys.stdout.buffer.write(base64.encodebytes(random.Random(sys.argv[1]).randbytes(int(sys.argv[2]))))' "${WALRUS_TEST_SEED-1} $1" "$1"
}
noise 600000 >lines
noise 1000000 >tasks

serve() {
    "$WALRUS" serve -D "$DATA" --mount "$MNT" --port 0 "${options[@]}" 2>>"$WORK/stderr" &
    DAEMON=$!
    eventually mountpoint -q "$MNT"
}
has_read_all() { [ "$("$WALRUS" cursor get -g "$1" "$2" 2>/dev/null)" = "$(wc -l <lines)" ]; }
copy_has_read_all() { has_read_all "$("$WALRUS" group ls | grep -o '^copy:[^ ]*')" copied; }
work() { "$WALRUS" consume --batch 2000 --exec 'cat >/dev/null' queue || fail "$1: the worker has stopped"; }

# run_queue WHAT ROUNDS
run_queue() {
    for _ in $(seq "$2"); do
        cat tasks >>"$MNT/queue" || { fail "$1: the queue has stopped" && break; }
        work "$1"
    done
    for log in "${logs[@]}"; do
        cmp -s lines "$MNT/$log" || fail "$1: '$log' has $(wc -l <"$MNT/$log") of $(wc -l <lines) lines"
    done
}
add_backlog() { cat tasks tasks tasks >>"$MNT/queue" || fail "no room for a backlog"; }
run_away() { base64 /dev/urandom >>"$MNT/runaway"; }

serve
for log in "${logs[@]}"; do cat lines >>"$MNT/$log"; done
"$WALRUS" pipe -g search piped hits grep AAA
"$WALRUS" consume --batch 2000 --output short --exec 'sed -n 1p' filtered
"$WALRUS" group create --reader shipper
"$WALRUS" consume -g shipper shipped >/dev/null
"$WALRUS" copy --follow --to ./hub copied 2>/dev/null &
eventually copy_has_read_all
kill $! && wait $!
if [ "${1-}" = kafka ]; then
    kcat -b 127.0.0.1:9092 -X auto.offset.reset=earliest -q -e -G stream streamed >/dev/null
    eventually has_read_all stream streamed
fi

cat lines >>"$MNT/mistake"
rm "$MNT/mistake"
run_queue "a queue without settings" 45
grep -q "ENOSPC.*'queue' gives up entries" "$MNT/.walrus/errors" || fail "the errors do not name the queue"
"$WALRUS" topic restore mistake >/dev/null || fail "the deleted topic has gone before the finished jobs"

add_backlog
refused "No space left" cp /dev/zero disk/neighbour
work "a neighbour"
run_queue "a neighbour" 6
rm disk/neighbour

add_backlog
refused "No space left" run_away
work "a runaway topic"
run_queue "a runaway topic" 6
stop

# A file system without a size is not full.
umount disk && mount -t tmpfs -o size=0 walrus-test disk
serve
seq 3 >>"$MNT/mistake"
rm "$MNT/mistake"
expect "on a disk without a size" "mistake: restored with 3 entries" "$("$WALRUS" topic restore mistake 2>&1)"
finish
