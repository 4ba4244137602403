#!/bin/bash
# walrus copy --follow to a server: kills of all three processes, new topics, a rotation, the lag and the rights.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317,SC2119 # conditions are called by name; start needs no options
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
umask 077
unset WALRUS_DATA_DIR
echo "seed ${WALRUS_TEST_SEED:-none}"
start
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
url=walrus://127.0.0.1:$port
copier='' server=''
trap 'kill -9 $copier $server 2>/dev/null; cleanup' EXIT

web() { "$WALRUS" -D mnt "$@"; }
hub() { "$WALRUS" -D "$url" --credential reader "$@"; }
start_hub() { "$WALRUS" serve -D hub --cluster-key key --port "$port" 2>>hub.said & server=$!; }
start_copier() { "$WALRUS" -D mnt copy -f --credential writer --to "$url" --into web1 logs 2>>said & copier=$!; }
end() { { kill -9 "$1" && wait "$1"; } 2>/dev/null; }
whole() { "$1" cat -f '%T %k %h %s\n' "$2" | cksum; }
agrees() { [ "$(whole web "logs/$1")" = "$(whole hub "web1/logs/$1")" ]; }
has() { [ "$(hub cat "web1/logs/$1" | xargs)" = "$2" ]; }
has_lag() {
    local cursor
    cursor=$(web cursor get --json -g "copy:127.0.0.1:$port:web1" "logs/$1" | jq .cursor)
    [ $(($(wc -l <"mnt/logs/$1") - cursor)) = "$2" ] && [ -n "$cursor" ]
}

# ---- a target whose disk is not mounted yet
has_early() { [ "$("$WALRUS" -D "$1" cat early 2>/dev/null)" = 1 ]; }
await_disk() { # TARGET, and the command that makes it usable
    eventually grep -q "waiting for the target" "$1.said"
    "${@:2}"
    eventually has_early "$1"
    end "$copier"
}
echo 1 >>mnt/early
mkdir guarded frozen
touch guarded/NOT_MOUNTED
"$WALRUS" -D mnt copy -f early --to guarded 2>guarded.said & copier=$!
await_disk guarded rm guarded/NOT_MOUNTED

# ---- a log that is mounted later, as the target and as the source
mkdir later
"$WALRUSFS" later.data later && "$WALRUS" umount later
"$WALRUS" -D mnt copy -f early --to later 2>later.said & copier=$!
await_disk later "$WALRUSFS" later.data later
"$WALRUS" umount later
if mkdir immutable && chattr +i immutable 2>/dev/null; then
    "$WALRUS" -D mnt copy -f early --to immutable 2>immutable.said & copier=$!
    await_disk immutable chattr -i immutable
fi
"$WALRUS" -D later copy -f early --to onward 2>onward.said & copier=$!
eventually grep -q "waiting for the source" onward.said
"$WALRUSFS" later.data later
eventually has_early onward
end "$copier"
"$WALRUS" umount later

# ---- the target's file system is read-only at first
if unshare -m true 2>/dev/null; then
    mkfifo thaw
    unshare -m sh -c 'mount -t tmpfs -o ro,mode=755 none frozen; { cat thaw; umount -l frozen; } & exec "$@"' - \
        "$WALRUS" -D mnt copy -f early --to frozen 2>frozen.said & copier=$!
    await_disk frozen cp /dev/null thaw
fi

"$WALRUS" cluster key key >/dev/null
"$WALRUS" credential create web1 --cluster-key key --rights write >writer
"$WALRUS" credential create ops --cluster-key key --rights read >reader
start_copier
eventually grep -q "waiting for the target" said
start_hub
eventually grep -q "waiting for 'logs'" said
mkdir mnt/logs

# ---- kills beside a writer of equal lines
for round in {1..8}; do
    for ((i = 0; i < 2000; i++)); do echo 'GET / 200'; done >>mnt/logs/access &
    writer=$!
    echo "$round" | web produce --entry-key ann --header trace=1 "logs/orders$((round % 2))"
    sleep "0.$((RANDOM % 6))"
    if ((round % 2)); then end "$copier"; start_copier; else end "$server"; start_hub; fi
    wait "$writer"
done
for topic in access orders0 orders1; do eventually agrees $topic; done
expect "the mode on the hub" 0600 "$(hub topic info --json web1/logs/access | jq -r .mode)"

# ---- the source's daemon goes and comes back
stop
eventually grep -q "lost the source" said
start
echo back >>mnt/logs/orders0
eventually agrees orders0

# ---- an outage shows as lag, and a rotation during it loses nothing
echo 1 >>mnt/logs/app
eventually has app 1
eventually has_lag app 0
freeze "$server"
seq 2 4 >>mnt/logs/app
has_lag app 3 || fail "the lag during an outage"
mv mnt/logs/app mnt/logs/app.1
echo 5 >>mnt/logs/app
kill -CONT "$server"
eventually has app "1 2 3 4 5"
eventually has_lag app 0
eventually has_lag app.1 0

# ---- more topics than can be watched, and two copiers at once
first=$copier
start_copier
copier+=" $first"
for round in 1 2; do
    for i in {1..40}; do echo "$round" >>"mnt/logs/t$i"; done
    for i in {1..40}; do eventually has "t$i" "$(seq $round | xargs)" || break; done
done
expect "the rotated name" "" "$(hub topic ls web1/logs | grep app.1)"

# ---- from a server, with a credential for each side
expect "a copy from the hub" 0 "$(hub copy --to pulled web1/logs/access 2>&1; echo $?)"
expect "its entries" "$(whole web logs/access)" "$("$WALRUS" -D pulled cat -f '%T %k %h %s\n' web1/logs/access | cksum)"
hub copy --to "$url" --to-credential writer --into twice web1/logs/app || fail "two credentials"
expect "between servers" "1 2 3 4 5" "$(hub cat twice/web1/logs/app | xargs)"
web copy --to "$url" --credential reader --into refused logs/app 2>/dev/null
expect "without the right to write" 77 $?
finish
