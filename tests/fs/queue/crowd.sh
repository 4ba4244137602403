#!/bin/bash
# crowd.sh COUNT: that many reads that wait on .consume are in nobody's way, and each gets one entry.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
export WALRUS_RETENTION=all
command -v cc >/dev/null || skip "no C compiler"
setup
# shellcheck disable=SC2119
start
cd "$MNT" || exit 99

: >orders
count=${1:?}
ulimit -Sn $((count + 100)) 2>/dev/null || skip "needs $((count + 100)) open files"
: >crowd0
: >crowd1
cc -pthread -o "$WORK/crowd" "$FS_TESTS/queue/crowd.c" || exit 99
: >"$WORK/got"
PATIENCE=$((PATIENCE * 3)) # under TSan, a busy machine takes minutes for 10,000 opens
timeout "$PATIENCE" "$WORK/crowd" "$count" .consume/crowd0 .consume/crowd1 >>"$WORK/got" &
crowd=$!
eventually grep -q started "$WORK/got"
for ((i = 0; i < 20; i++)); do # the mount answers as ever
    # shellcheck disable=SC2016
    expect "a write and a read beside a crowd" "$i" \
        "$(timeout "$PATIENCE" sh -c 'stat orders >/dev/null && echo "$1" >>aside && tail -n 1 aside' - "$i")"
done
for topic in 0 1; do # one write each, because a second could make up for a lost wake-up
    seq $((topic + 1)) 2 "$count" >"$WORK/entries"
    timeout "$PATIENCE" dd if="$WORK/entries" of=crowd$topic bs=1M oflag=append conv=notrunc status=none ||
        fail "a write for a crowd"
done
if ! wait $crowd; then
    # The time of the last line tells a slow daemon from one that is stuck.
    fail "$(grep -vc started "$WORK/got") of $count readers got an entry, the last at $(date -r "$WORK/got" +%T);" \
        "now it is $(date +%T)"
    timeout "$PATIENCE" cat .stat/crowd0 .stat/crowd1 >&2
fi
{ echo started; seq "$count"; } >"$WORK/wanted"
sort -n -o "$WORK/got" "$WORK/got"
same "the entries of a crowd" "$WORK/wanted" "$WORK/got"
cd /
finish
