#!/bin/bash
# The mount and the command line report the same statistics and metrics, with names escaped in the same way.
# With --promtool, Prometheus also checks the format of the metrics.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
[ "${1-}" != --promtool ] || command -v promtool >/dev/null || skip "no promtool"
setup
walrus() { "$WALRUS" -D "$DATA" "$@"; }
start -o sync=each

topic=$'caf\xc3\xa9 "\\\xff\xc2\x9b'
seq 5 | walrus produce "$topic"
walrus group create 'a.b c%'
printf 'nack\nack\n' | walrus consume -g 'a.b c%' --ack=manual -n 2 "$topic" >/dev/null 2>&1
walrus compress >/dev/null # else the packer could change the sizes between two reports

walrus metrics >"$WORK/of-command"
cat "$MNT/.walrus/metrics" >"$WORK/of-mount"
of_topics() { grep -a 'topic=' "$1" | sed -E '/^walrus_group_(lag|ready)_seconds/s/ [0-9.]*$//'; } # those two grow
expect "metrics" "$(of_topics "$WORK/of-command")" "$(of_topics "$WORK/of-mount")"
grep -qxF 'walrus_topic_entries{topic="café \"\\\\xff\\xc2\\x9b"} 5' "$WORK/of-mount" || fail "the label is not escaped"
for metric in topic_next_sequence topic_durable_sequence group_overtaken_entries group_dead_letters_total \
    group_in_flight_entries group_oldest_in_flight_age_seconds disk_free_bytes undo_bytes; do
    grep -q "^walrus_${metric}[ {]" "$WORK/of-mount" || fail "no walrus_$metric"
done
if [ "${1-}" = --promtool ]; then
    promtool check metrics <"$WORK/of-command" || fail "promtool refuses walrus metrics"
    promtool check metrics <"$WORK/of-mount" || fail "promtool refuses .walrus/metrics"
fi

walrus topic info --json "$topic" >"$WORK/info"
expect "a redelivery" 1 "$(jq '.groups[0].redeliveries' "$WORK/info")"
jq -r '(to_entries[] | select(.key | test("^(id|entries|bytes|blocks)$|_(sequence|offset|bytes)$"))),
       (.groups[0] | to_entries[] | select((.value | type == "number") and .key != "lag_ns")
        | .key |= "group.a.b%20c%25." + .)
       | "\(.key) \(.value)"' "$WORK/info" >"$WORK/wanted"
expect "values compared" 30 "$(wc -l <"$WORK/wanted")"
expect "values that .stat lacks" "" "$(grep -vxFf "$MNT/.stat/$topic" "$WORK/wanted")"
if command -v getfattr >/dev/null; then
    expect "attribute" 1 "$(getfattr --absolute-names --only-values -n user.walrus.group.a.b%20c%25.redeliveries "$MNT/$topic")"
else
    echo "skipped: no getfattr" >&2
fi
stop
finish
