#!/usr/bin/env bash
# The reader and the command agree on partitions, producers and notes, also in a backup and after damage.
# WALRUS: the command. BROKER_LOG: broker_log.c.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

features() { od -An -tu4 -j 16 -N 4 "$1/catalog" | xargs; }
dumps() { same "dump: $2" <(echo 1) <(walrus -D "$1" dump | grep -c "$2"); }
# The log has what broker_log wrote. The third number of a producer is a time.
expect_state() {
    compare "$1" "$2" t
    clean "$1"
    same "$1: producers" <(printf '%s\n' '[0,[42,7,0,2]]' '[2,[42,7,2,2]]') \
        <(jq -c 'select(.producer) | [.sequence, .producer]' read.json)
    same "$1: notes" <(printf '%s\n' '["fence",[5],""]' '["offset twin",[2,4,9],"new"]' \
        '["producer",[7,2,8589934594,2,8,8589934592,0,0],""]') \
        <(jq -c 'select(.kind == "note") | if .type == "producer" then del(.numbers[2]) else . end |
            [.type, .numbers, .text]' read.json | sort)
    same "$1: temporary groups" <(echo g) <(jq -r 'select(.temporary) | .group' read.json)
}

"$BROKER_LOG" whole
same "features" <(echo 11) <(features whole)
expect_state whole whole
dumps whole 'group created: g, .*, temporary'
dumps whole 'seq=2 .*producer 42, epoch 7, number 2, batch of 2'

walrus -D whole backup saved >/dev/null
expect_state backup saved

cp -r whole damaged
flip damaged/.notes 70
compare "damaged notes" damaged t
found damaged .notes 0
warns() { same "$1 warns of repeats" <(echo 1) <(grep -c 'ids of unique topics.*repeats may be stored again'); }
warns check < <(walrus -D damaged check 2>&1)
warns repair < <(walrus -D damaged check --repair 2>&1)
warns "the repair's report" <damaged/repair-1.report
walrus -D damaged stat >/dev/null
same "the notes are sound again" <(echo 0) <(walrus -D damaged check >/dev/null; echo $?)

walrus -D unique topic create t
walrus -D unique topic config t unique=1h >/dev/null
printf 'one\none\n' | walrus -D unique produce t 2>/dev/null
compare "a unique topic" unique t
clean "a unique topic"
same "one id" <(echo 1) <(jq 'select(.type == "ids") | .text | length' read.json)

plain_log plain topic create --partitions 2 p # packs would add a feature
walrus -D plain topic grow --partitions 3 p
dumps plain 'namespace created: 2 partitions'
dumps plain 'attributes changed: 3 partitions'
walrus -D plain backup plain-saved >/dev/null
for log in plain plain-saved; do
    same "$log: features" <(echo 19) <(features $log)
    same "$log: partitions" <(echo '["p",3]') <(reader $log | jq -c 'select(.kind == "partitions") | [.name, .count]')
done

report
