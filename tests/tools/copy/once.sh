#!/bin/bash
# walrus copy without --follow: each entry once, with its time, through rotations, restores and other writers.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
umask 022
unset WALRUS_DATA_DIR
# shellcheck disable=SC2119
start

web() { "$WALRUS" -D mnt "$@"; }
hub() { "$WALRUS" -D hub "$@"; }
code_of() { "$@" >out 2>said; echo $?; }
copy() { expect "copy $*" 0 "$(code_of web copy --to hub "$@")"; }
said() { grep -q "$1" said || fail "it did not say '$1': $(<said)"; }
whole() { "$1" cat -f '%T %k %h %s\n' "$2" | cksum; }
agrees() { expect "$1 on the hub" "$(whole web "$1")" "$(whole hub "${2:-$1}")"; }
has() { expect "$1 on the hub" "$2" "$(hub cat "$1" | xargs)"; }
mode_of() { hub topic info --json "$1" | jq -r .mode; }

# ---- entries, times and metadata; a second run adds only what is new
mkdir -p mnt/logs/deep
for ((i = 0; i < 3000; i++)); do echo "line $i"; done >>mnt/logs/single
seq 300000 >>mnt/logs/deep/bulk
head -c 3000000 /dev/zero | tr '\0' x | cat - <(echo) >>mnt/logs/deep/bulk
printf 'a\n\nb\n' | web produce --entry-key ann --header trace=1 logs/keyed
: >>mnt/logs/empty
web topic create --framing nul logs/nul && printf 'x\ny\0z\0' >>mnt/logs/nul
web topic create --partitions 3 logs/parts && seq 30 | sed 's/.*/&,v/' | web produce --key-separator , logs/parts
copy --into web1/ --json logs
expect "the report" '{"copied":303036,"missed":0}' "$(jq -c . out)"
echo more >>mnt/logs/single
copy --into web1 --json ./mnt/logs
expect "the second report" 1 "$(jq .copied out)"
for topic in single deep/bulk keyed empty nul parts; do agrees logs/$topic web1/logs/$topic; done
expect "the framing" "$(web cat logs/nul | cksum)" "$(hub cat web1/logs/nul | cksum)"
since=$(web cat -f '%I\n' logs/single | sed -n 2000p)
expect "a search by time" "$(web grep -c --since "$since" line logs/single)" "$(hub grep -c --since "$since" line web1/logs/single)"
expect "the hub is whole" 0 "$(code_of hub check)"
expect "no group stays" default "$(web group ls --json | jq -r .group | xargs)"

# ---- a target that is unique, or syncs each entry
yes same | head -n 5 >>mnt/same
hub topic create --unique 1h --sync each same 2>/dev/null
copy same
agrees same

# ---- two sources, and other writers
echo other | "$WALRUS" -D web2 produce same 2>/dev/null
expect "a second source" 65 "$(code_of "$WALRUS" -D web2 copy --to hub same)"
said "copy of another source"
agrees same
echo own | hub produce own
echo 1 | tee -a mnt/own >>mnt/beside
expect "a topic with entries" 65 "$(code_of web copy --to hub own beside)"
said "entries of its own"
has own own
has beside 1
echo foreign | hub produce beside
echo 2 >>mnt/beside
copy beside
said "another writer"
has beside "1 foreign 2"
expect "a missing topic" 66 "$(code_of web copy --to never missing)"
[ -e never ] && fail "a failed copy has created its target"

# ---- retention overtakes the copy
seq 3 >>mnt/short
copy short
seq 4 9 >>mnt/short
web trim short 7 >/dev/null
expect "a loss" 65 "$(code_of web copy --to hub --json short)"
said "missed 4 entries"
expect "the report of a loss" 4 "$(jq .missed out)"
has short "1 2 3 8 9"
copy short
expect "it is told once" "" "$(<said)"

# ---- rotations of the source, with a writer that reopens late, and of the hub
mkdir -p mnt/rotated/old
echo 1 >>mnt/rotated/app.log
copy rotated
exec 5>>mnt/rotated/app.log
mv mnt/rotated/app.log mnt/rotated/app.log.1
echo 2 >&5
copy rotated
echo 3 >>mnt/rotated/app.log
copy rotated
echo 4 >&5
exec 5>&-
echo 5 >>mnt/rotated/app.log
gzip mnt/rotated/app.log.1
mv mnt/rotated/app.log mnt/rotated/old/app-20270105.log
echo 6 >>mnt/rotated/app.log
echo own >>mnt/rotated/app.log.worker
copy rotated
said "app.log.1.gz: left out"
has rotated/app.log "1 2 3 4 5 6"
expect "the topics of a rotated log" "rotated/app.log rotated/app.log.worker" "$(hub topic ls rotated | xargs)"
for i in {7..36}; do
    mv mnt/rotated/app.log "mnt/rotated/app.log.$i"
    echo "$i" >>mnt/rotated/app.log
    ((i % 15)) || copy rotated
done
copy rotated
copy rotated
has rotated/app.log "$(seq 36 | xargs)"
hub topic rename rotated/app.log rotated/app.log.0
echo 37 >>mnt/rotated/app.log
copy rotated
has rotated/app.log 37

# ---- a copy is as private as its source
mkdir -m 700 mnt/secret
echo 1 | tee -a mnt/secret/inside >>mnt/public
echo before | hub produce secret/other
copy secret public
expect "the modes" "0600 0644" "$(mode_of secret/inside) $(mode_of public)"
chmod 640 mnt/public
copy public
expect "a later chmod" 0640 "$(mode_of public)"

# ---- a backup brings a topic back, and a restored source is not mixed with what it has lost
seq 3 >>mnt/orders
web backup saved >/dev/null 2>&1
before=$(whole web logs/single)
rm mnt/logs/single
expect "from a backup" 0 "$(code_of "$WALRUS" -D saved copy --to mnt logs/single)"
expect "the topic is back" "$before" "$(whole web logs/single)"
echo later >>mnt/logs/single || fail "it takes appends"
seq 4 5 >>mnt/orders
copy orders
for added in "" new new new; do
    [ -z "$added" ] || echo "$added" | "$WALRUS" -D saved produce orders
    expect "a restored source" 65 "$(code_of "$WALRUS" -D saved copy --to hub orders)"
    said "was restored"
done
has orders "1 2 3 4 5"
hub topic rename orders orders-before
expect "a new copy of it" 0 "$(code_of "$WALRUS" -D saved copy --to hub orders)"
has orders "1 2 3 new new new"

# ---- a user who has only the mount
if is_root || leave_out "another user needs root"; then
    stop
    start -o allow_other
    chmod 755 .
    mkdir -m 777 mnt/theirs
    cp "$WALRUS" walrus
    expect "through the mount" 0 "$(code_of setpriv --reuid 1001 --regid 1001 --clear-groups ./walrus -D mnt copy --to mnt \
        --into theirs rotated/app.log logs/deep/bulk)"
    expect "its rotated log, the oldest part first" "1 2 4 3 $(seq 5 37 | xargs)" "$(xargs <mnt/theirs/rotated/app.log)"
    expect "its entries" "$(whole web logs/deep/bulk)" "$(whole web theirs/logs/deep/bulk)"
fi

# ---- within one log, and bad words
for _ in 1 2; do expect "into its own directory" 0 "$(code_of web copy --to mnt --into secret/again secret)"; done
expect "no copy of the copy" "secret/again/secret/inside secret/inside" "$(web topic ls secret | xargs)"
expect "onto itself" 65 "$(code_of web copy --to mnt public)"
for words in "public" "--to mnt/logs public" "--to hub --into /x public" "--to hub:8080 public"; do
    # shellcheck disable=SC2086
    expect "copy $words" 64 "$(code_of web copy $words)"
done
finish
