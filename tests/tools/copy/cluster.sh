#!/bin/bash
# walrus copy to a cluster: every replica stores the same entries and times, also across a restart and a rotation.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2317,SC2119 # conditions are called by name; start needs no options
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
start
trap '"$WALRUS" cluster down c >/dev/null 2>&1; cleanup' EXIT

whole() { "$WALRUS" -D "$1" cat -f '%T %k %s\n' "${@:2}" | cksum; }
agrees() { [ "$(whole mnt old app)" = "$(whole "c/data$1" old app)" ]; }
add() { for ((i = 0; i < 500; i++)); do echo "line $i"; done >>"mnt/$1"; }
finds() { [ "$("$WALRUS" -D "c/$1" grep --since @1551697600 --until @1551697602 -c . "$2")" = 2 ]; }

for node in 1 2; do
    add app
    seq 5000 | "$WALRUS" -D mnt produce --entry-key ann old
    "$WALRUS" cluster up c >/dev/null || fail "no cluster"
    eventually "$WALRUS" -D mnt copy --to "c/mnt$node" app old
    seq -f '%.3f a line' 1551693600 1551699600 >dated$node.log
    eventually "$WALRUS" copy --files --to "c/mnt$node" dated$node.log
    for replica in 1 2 3; do
        eventually agrees $replica
        eventually finds data$replica dated1.log
        eventually finds mnt$replica dated$node.log
    done
    [ $node = 2 ] || "$WALRUS" cluster down c >/dev/null
done

# The late entry is older than the hub's newest one, so it gets that time.
mv mnt/app mnt/app.1
echo late >>mnt/app.1
echo new >>mnt/app
echo own >>c/mnt1/app
"$WALRUS" -D mnt copy --to c/mnt3 app 2>/dev/null || fail "after a rotation"
expect "the end" "own late new" "$(tail -n 3 c/mnt3/app | xargs)"
expect "its times" 1 "$("$WALRUS" -D c/data3 tail -n 3 --format '%T\n' app | uniq | wc -l)"
eventually "$WALRUS" -D c/data1 cluster verify
finish
