#!/bin/bash
# walrus copy --follow: the lag before the hub is reached, what wakes it, and what it finds while the source is quiet.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317,SC2119 # conditions are called by name; start needs no options
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
umask 022
unset WALRUS_DATA_DIR
start
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
url=walrus://127.0.0.1:$port
copier='' server=''
trap 'kill -9 $copier $server 2>/dev/null; cleanup' EXIT

web() { "$WALRUS" -D mnt "$@"; }
hub() { "$WALRUS" -D hub "$@"; }
start_copier() { "$WALRUS" -D "$DATA" copy -f --credential writer --to "$url" logs 2>>said & copier=$!; }
has() { [ "$(hub cat "logs/$1" 2>/dev/null | xargs)" = "$2" ]; }
has_cursor() { web group describe "copy:127.0.0.1:$port" | grep -q "^logs/$1  *$2 "; }
has_lines() { [ "$(hub cat logs/many 2>/dev/null | wc -l)" = "$1" ]; }

"$WALRUS" cluster key key >/dev/null
(umask 077; "$WALRUS" credential create web1 --cluster-key key --rights write >writer)
mkdir mnt/logs

# ---- a hub that has never answered
seq 3 >>mnt/logs/early
start_copier
eventually has_cursor early 0
seq 2 >>mnt/logs/current
eventually has_cursor current 0
web trim logs/early 2 >/dev/null
"$WALRUS" serve -D hub --cluster-key key --port "$port" 2>>hub.said & server=$!
eventually has_cursor early 3
has early 3 || fail "the first copy"
grep -q "early: missed 2 entries" said || fail "it did not tell of the loss: $(<said)"

# ---- a rotation whose writer keeps the old topic open
exec 5>>mnt/logs/current
freeze "$copier"
mv mnt/logs/current mnt/logs/current-5
echo 3 >>mnt/logs/current
kill -CONT "$copier"
eventually has current "1 2 3"

# ---- a kill can leave the cursor of a finished topic behind
eventually has_cursor current-5 2
{ kill -9 "$copier" && wait "$copier"; } 2>/dev/null
web cursor set -g "copy:127.0.0.1:$port" logs/current-5 1 >/dev/null || fail "no cursor to move"
start_copier 5>&-
eventually has_cursor current-5 2

# ---- the source's group means other users on the hub
(umask 027; echo 1 >>mnt/logs/staff)
eventually has staff 1
expect "the mode on the hub" 0600 "$(hub topic info --json logs/staff | jq -r .mode)"

# ---- the hub rotates a topic whose source is quiet, so the new topic must get the place before the old one goes
hub topic rename logs/early early.1
eventually hub topic info logs/early
echo 4 >>mnt/logs/early
eventually has early 4

# ---- a chmod that the credential may not repeat stops the topic before its next entry
chmod 600 mnt/logs/early
echo 5 >>mnt/logs/early
eventually grep -q "less private" said
has early 4 || fail "an entry has followed the chmod"
expect "the rotated name" "" "$(hub topic ls logs | grep current-5)"

# ---- each of many topics wakes it, also after a restart of the daemon; its own checks would take minutes
mkdir mnt/logs/many
for i in {1..400}; do echo 1 >>"mnt/logs/many/$i"; done
eventually has_lines 400
"$WALRUS" restart mnt >/dev/null || fail "no restart"
late="1 2 3"
for i in 400 200 1; do
    echo "$i" >&5
    eventually has current "$late $i"
    late+=" $i"
    echo 2 >>"mnt/logs/many/$i"
    eventually has "many/$i" "1 2"
    printf 'logs/many/%s\t3\nCOMMIT\n' $i >mnt/.batch
    eventually has "many/$i" "1 2 3"
done
exec 5>&-
eventually has_cursor many/1 3
finish
