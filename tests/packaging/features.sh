#!/bin/bash
# Builds the programs without optional features, and runs the README's first examples with them.
#
#   features.sh            disables every feature of meson_options.txt but the man pages, which ask the programs
#   features.sh FEATURE    disables that feature, and enables the others
#   features.sh --each     does that for each feature in turn
# shellcheck disable=SC2154,SC2119
source "$(dirname "$0")/../fs/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
if [ "${1-}" = --each ]; then
    while read -r feature; do
        echo "without $feature"
        bash "$0" "$feature" </dev/null || fail "the build without $feature"
    done < <(sed -n "s/^option('\([a-z_]*\)', type: 'feature'.*/\1/p" "$top/meson_options.txt")
    finish
fi
WALRUSFS=true setup

features=(--auto-features=disabled -Dman=enabled)
[ $# = 0 ] || features=(--auto-features=enabled "-D$1=disabled")
{ meson setup "$WORK/build" "$top" "${features[@]}" -Dtests=false -Dwerror=true --buildtype=plain >"$WORK/build.log" 2>&1 &&
    ninja -C "$WORK/build" -k 0 >"$WORK/build.log" 2>&1; } ||
    { grep -vE '^(ccache |cc |\[[0-9])' "$WORK/build.log" | tail -n 60; fail "the build"; finish; }

export WALRUS=$WORK/build/tools/walrus WALRUSFS=$WORK/build/fs/walrusfs
if [ $# = 0 ]; then
    expect "optional libraries that the programs need" "" "$(readelf -d "$WALRUS" "$WALRUSFS" |
        grep -oE 'lib(raft|uv|ssl|crypto|microhttpd|seccomp|ncursesw|edit|z|lz4|snappy)\.so' | xargs)"
    refused "built without libmicrohttpd" "$WALRUSFS" "$DATA" "$MNT" -o metrics=127.0.0.1:0
    WALRUS_CLI=$WORK/build/tools/client/walrus-cli python3 -B "$top/tests/network/tcp/test_without_cluster.py" ||
        fail "the TCP port without clusters"
fi
python3 "$top/tests/docs/pages.py" "$top/README.md" 6 --first=2 || fail "the README's first examples"
finish
