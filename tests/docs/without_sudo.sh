#!/bin/bash
# The quickstart on Debian, for a user with and without sudo. PATH has stand-ins for apt, sudo and the build tools.
# shellcheck disable=SC2016,SC2154 # the stand-ins expand their own variables
# shellcheck source=tests/library/lib.sh
source "$(dirname "$0")/../library/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
bin=$scratch/bin
mkdir -p "$bin" "$scratch/tree/tools"
cp "$top"/tools/{quickstart,install-packages,toolchain.sh} "$scratch/tree/tools"
ln -s "$(command -v dirname)" "$(command -v grep)" "$(command -v head)" "$bin"

# stand_in NAME SCRIPT
stand_in() {
    printf '#!/bin/sh\n%s\n' "$2" >"$bin/$1"
    chmod +x "$bin/$1"
}
stand_in id 'echo 1000'
stand_in meson ''
stand_in cc '[ "$1" != --version ] || echo cc 12.2.0; [ "$MISSING" != gcc-16 ]'
stand_in apt-get 'echo apt-get has run >&2'
stand_in dpkg-query '[ "$4" = "$MISSING" ] || echo install ok installed'
stand_in pkg-config '[ "$MISSING" != raft ]'
stand_in ninja 'echo "ninja $*" >&2; exit 42'

# quickstart MISSING: prints its messages and its exit code.
quickstart() {
    { MISSING=$1 PATH=$bin "$scratch/tree/tools/quickstart" >/dev/null; } 2>&1
    echo "exit $?"
}

refusal='cannot install packages without root or sudo; run `tools/install-packages build` as root, and then try again'
build='ninja -C build fs/walrusfs tools/walrus tools/client/walrus-cli
exit 42'
same 'nothing is missing' "$build" "$(quickstart '')"
same 'an old compiler' 'walrus needs GCC 16 or later, but cc is cc 12.2.0. Put a newer cc first in PATH, or name it in CC; see docs/installing.md#the-compiler
exit 69' "$(quickstart gcc-16)"
same 'no sudo' "installing: meson
$refusal
exit 69" "$(quickstart meson)"
same 'only raft is missing' "$refusal
building without clusters; to get them, install libraft 0.22.1 or later (see docs/installing.md#ubuntu)
$build" "$(quickstart raft)"
same 'the tests do without raft' 0 "$(MISSING=raft PATH=$bin "$top/tools/install-packages" test 2>/dev/null; echo $?)"
same 'busybox-static stays' '' "$(MISSING=busybox PATH=$bin "$top/tools/install-packages" test 2>&1)"
same 'a release needs raft' 1 "$(MISSING=raft PATH=$bin "$top/tools/install-packages" release 2>/dev/null; echo $?)"

mkdir "$scratch/tree/build"
touch "$scratch/tree/build/build.ninja"
echo '#undef WALRUS_CLUSTER' >"$scratch/tree/build/build_features.h"
stand_in meson 'echo "meson $*" >&2'
same 'raft came after the first build' "meson setup build --reconfigure
$build" "$(quickstart '')"
echo '#define WALRUS_CLUSTER' >"$scratch/tree/build/build_features.h"
same 'the build has clusters' "$build" "$(quickstart '')"

stand_in sudo 'echo sudo refuses >&2; exit 1'
same 'sudo refuses' "installing: meson
sudo refuses
$refusal
exit 69" "$(quickstart meson)"

stand_in sudo 'case $1 in env) echo Unpacking meson ;; tee) while read -r _; do :; done ;; esac'
same 'progress' "installing: meson
Unpacking meson
$build" "$(quickstart meson)"
finish
