#!/bin/bash
# walrus copy --follow says how it is: in its messages, on the source's status page, and in the target's metrics.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317 # conditions are called by name
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
command -v curl >/dev/null || skip "needs curl"
setup
cd "$WORK" || exit 99
umask 022
unset WALRUS_DATA_DIR
read -r port page hub_page < <(python3 -c 'import socket; print(*(s.getsockname()[1] for s in [socket.create_server(("127.0.0.1", 0)) for _ in "123"]))')
url=walrus://127.0.0.1:$port
start -o "undo=1s,metrics=127.0.0.1:$page"
copier='' server=''
trap 'kill -9 $copier $server 2>/dev/null; cleanup' EXIT

hub() { "$WALRUS" -D hub "$@"; }
start_hub() { "$WALRUS" serve -D hub --cluster-key key --port "$port" -o "metrics=127.0.0.1:$hub_page" 2>>hub.said & server=$!; }
has() { [ "$(hub cat "web1/logs/$1" 2>/dev/null | xargs)" = "$2" ]; }
status() { curl -s "http://127.0.0.1:$1/status.json" | jq -r "$2"; }
shows() { status "$page" ".log.queues.found.rows[] | select(.topic == \"logs/$1\") | .condition + \": \" + .reason" | grep -q "$2"; }
has_source() { [ "$(status "$hub_page" '.log.sources.rows[].source')" = web1 ]; }
has_no_deleted() { [ -z "$("$WALRUS" -D mnt topic ls --deleted)" ]; }

"$WALRUS" cluster key key >/dev/null
(umask 077; "$WALRUS" credential create web1 --cluster-key key --rights write >writer)
mkdir mnt/logs
echo 1 | tee -a mnt/logs/{app,day} >>mnt/logs/taken
echo own | hub produce web1/logs/taken 2>/dev/null
start_hub
"$WALRUS" -D mnt copy -f --credential writer --to "$url" --into web1 logs 2>said & copier=$!
eventually shows taken "failing: the copy has a conflict"
eventually has app 1
eventually has day 1
eventually has_source
curl -s "http://127.0.0.1:$hub_page/metrics" | grep -q '^walrus_source_last_heard_seconds{source="web1"} [0-9]' || fail "no metric"
rm mnt/logs/taken
"$WALRUS" -D mnt topic purge logs/taken >/dev/null

# ---- an outage, in which a new topic appears and logs are gzipped
{ kill -9 "$server" && wait "$server"; } 2>/dev/null
eventually grep -q "lost the target" said
echo 2 | tee -a mnt/logs/{app,day} >>mnt/logs/new
eventually shows new "stuck: the copy runs, but cannot reach its target"
mv mnt/logs/app mnt/logs/app.1
echo 3 >>mnt/logs/app
gzip mnt/logs/app.1 mnt/logs/day
# The undo time has passed once a topic without a cursor, which was deleted later, is gone.
echo 1 >>mnt/witness
rm mnt/witness
is_gone() { ! "$WALRUS" -D mnt topic ls --deleted | grep -q witness; }
eventually is_gone
start_hub
eventually has app "1 2 3"
eventually has day "1 2"
eventually shows new idle
eventually has_no_deleted
expect "the topics of the hub" "app day new taken" "$(hub topic ls web1/logs | sed 's|.*/||' | xargs)"
grep missed said && fail "it has told of a loss"

# ---- a copy that is stopped while it is behind
{ kill -9 "$server" && wait "$server"; } 2>/dev/null
echo 3 >>mnt/logs/new
eventually shows new "cannot reach"
kill "$copier"
wait "$copier"
eventually shows new "stuck: the copy has stopped"
finish
