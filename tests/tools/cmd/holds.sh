#!/bin/bash
# The metrics show the groups that hold back retention=consumed without a cursor.
# With --promtool, Prometheus also checks the format of the metrics.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
[ "${1-}" != --promtool ] || command -v promtool >/dev/null || skip "no promtool"
setup
walrus() { "$WALRUS" -D "$DATA" "$@"; }
of_mount() { sed -n "s/^walrus_$1//p" "$MNT/.walrus/metrics" | sort | tr -d '"' | xargs; }
of_command() { walrus metrics | sed -n "s/^walrus_$1//p" | sort | tr -d '"' | xargs; }
expect_series() {
    expect "$1, on the mount" "$3" "$(of_mount "$2")"
    expect "$1, from the command" "$3" "$(of_command "$2")"
}
start -o retention=consumed,sync=none

walrus topic create --partitions 3 orders
walrus topic create --partitions 2 --retention all kept
mkdir "$MNT/plain"
walrus group create left right idle
for topic in orders/0 kept/0 kept/1 plain/0 plain/1; do seq 2 >>"$MNT/$topic"; done
seq 3 >>"$MNT/orders/1"
for topic in orders/0 kept/0 plain/0; do walrus consume -g left "$topic" >/dev/null; done
walrus consume -g right orders/1 >/dev/null

# The empty partition gets no series.
expect_series "lag without a cursor" 'group_lag_entries{topic="orders.' \
    "0,group=left} 0 0,group=right} 2 1,group=left} 3 1,group=right} 0"
expect_series "another retention" 'group_lag_entries{topic="kept.' "0,group=left} 0"
expect_series "an ordinary namespace" 'group_lag_entries{topic="plain.' "0,group=left} 0"
expect_series "bytes without a cursor" 'group_lag_bytes{topic="orders.1",group="left"}' 6
expect_series "missing cursors" "missing_cursors " 2
expect_series "their lag" "missing_cursor_lag_entries " 5
expect "the table for scripts" 1 "$(walrus group describe idle | wc -l)"
if [ "${1-}" = --promtool ]; then
    promtool check metrics <"$MNT/.walrus/metrics" || fail "promtool refuses the metrics"
fi

walrus consume -g left orders/1 >/dev/null
expect_series "a new cursor" "missing_cursor_lag_entries " 2

# 30 groups lack a cursor in 39 partitions each, which is more than the page names.
walrus topic rm orders
walrus topic create --partitions 40 wide
for partition in $(seq 0 39); do echo 1 >>"$MNT/wide/$partition"; done
walrus group create g{1..30}
for group in g{1..30}; do read -r _ <"$MNT/.consume/@$group/wide/0"; done
expect "named pairs" 1000 "$(grep -c '^walrus_group_lag_entries{topic="wide/[1-9]' "$MNT/.walrus/metrics")"
expect_series "all pairs" "missing_cursors " 1170
expect_series "the lag of all pairs" "missing_cursor_lag_bytes " 2340
stop
finish
