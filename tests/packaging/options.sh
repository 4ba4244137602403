#!/bin/bash
# Configures the sources and their tests without each part that an option leaves out. It compiles nothing.
# tests/coverage and tests/analysis/run need such builds, and so does a user who wants only the library.
# shellcheck disable=SC2154,SC2119
source "$(dirname "$0")/../fs/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
WALRUSFS=true setup

for options in -Dmount=false -Dtools=false '-Dmount=false -Dtools=false -Dexamples=false' -Dlibrary=false --auto-features=disabled; do
    # shellcheck disable=SC2086
    meson setup "$WORK/build" "$top" $options >"$WORK/setup.log" 2>&1 || { tail -n 5 "$WORK/setup.log"; fail "meson setup $options"; }
    rm -rf "$WORK/build"
done
finish
