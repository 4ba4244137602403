#!/bin/bash
# The build with -Dnetwork=false carries lines through a mount, and refuses what needs network/ without changing a file.
# shellcheck disable=SC2154,SC2119
source "$(dirname "$0")/../fs/lib.sh"
fixtures=$(cd "$(dirname "$0")/../cluster/fixtures" && pwd)
setup
url=walrus://127.0.0.1:1

unavailable() {
    refused "built without network support" "$@"
    "$@" >/dev/null 2>&1
    expect "exit code of '$*'" 69 $?
}

expect "libraries of network/ that the programs need" "" "$(readelf -d "$WALRUS" "$WALRUSFS" |
    grep -oE 'lib(raft|uv|ssl|crypto|edit|z|lz4|snappy)\.so' | xargs)"

unavailable "$WALRUS" -D "$DATA" serve
unavailable "$WALRUS" -D "$DATA" cluster status
unavailable "$WALRUS" cluster up "$DATA"
unavailable "$WALRUS" credential create "$DATA"
unavailable "$WALRUS" bench --quick --dir="$WORK" single
unavailable "$WALRUS" -D "$url" topic ls
unavailable "$WALRUS" -D "$url" backup "$DATA"
unavailable "$WALRUS" -D "$DATA" --credential "$WORK/credential" topic create t
unavailable "$WALRUS" -D "$DATA" --remote-timeout 1s topic create t
unavailable "$WALRUSFS" "$url" "$MNT"
for option in serve node-id=1 kafka-port=0 "credential=$WORK/credential" remote_timeout=1s; do
    unavailable "$WALRUSFS" "$DATA" "$MNT" -o "$option"
done
[ ! -e "$DATA" ] || fail "a refused command has created the data directory"

for name in 0.2.5 0.2.5-shards; do
    mkdir "$WORK/$name" && tar -C "$WORK/$name" -xf "$fixtures/$name.tar.zst" --no-same-owner || exit 99
    node=$WORK/$name/disk-1/data
    cp -a "$node" "$WORK/$name/before"
    refused "of a cluster" "$WALRUSFS" "$node" "$MNT"
    refused "of a cluster" "$WALRUS" -D "$node" topic create t
    diff -r "$WORK/$name/before" "$node" || fail "a refused command has changed the node of $name"
done

start
echo one >>"$MNT/t"
expect "the first drain" one "$(cat "$MNT/.drain/t")"
expect "the second drain" "" "$(cat "$MNT/.drain/t")"
finish
