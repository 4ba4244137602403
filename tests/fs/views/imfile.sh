#!/bin/bash
# rsyslog's imfile follows a topic through .absolute, across a trim.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
command -v rsyslogd >/dev/null || skip "no rsyslogd"
setup
start -o sync=none
cd "$MNT" || exit 99

shipped() { eventually prints "$1" cat "$WORK/shipped" || fail "imfile has shipped '$(xargs <"$WORK/shipped")'"; }

: >"$WORK/shipped"
cat >"$WORK/rsyslog.conf" <<CONF
global(workDirectory="$WORK")
module(load="imfile")
template(name="plain" type="string" string="%msg%\n")
input(type="imfile" File="$MNT/.absolute/log" Tag="log" ruleset="ship")
ruleset(name="ship") { action(type="omfile" file="$WORK/shipped" template="plain") }
action(type="omfile" file="$WORK/own")
CONF
echo old >>log
(cd / && exec rsyslogd -n -f "$WORK/rsyslog.conf" -i "$WORK/rsyslog.pid") &
rsyslog=$!
shipped old
echo socket | "$WALRUS" -D "$DATA" produce log
shipped "old socket"
"$WALRUS" -D "$DATA" trim log 2 >/dev/null
echo trimmed >>log
shipped "old socket trimmed"
kill "$rsyslog"
wait "$rsyslog"
cd / || exit 99
finish
