#!/bin/bash
# On a system without apt-get, the quickstart lists what is missing by that system's names, and builds if it can.
# PATH has only the programs that the scripts need, and stand-ins for the build tools and the package manager.
# shellcheck disable=SC2154
source "$(dirname "$0")/../library/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
bin=$scratch/bin
mkdir -p "$bin" "$scratch/tree/tools"
cp "$top"/tools/{quickstart,install-packages,toolchain.sh} "$scratch/tree/tools"
ln -s "$(command -v dirname)" "$bin"

# stand_in NAME SCRIPT
stand_in() {
    printf '#!/bin/sh\n%s\n' "$2" >"$bin/$1"
    chmod +x "$bin/$1"
}
stand_in id 'echo 1000'
stand_in meson ''
stand_in fusermount3 ''
stand_in scdoc ''
stand_in ninja 'exit 42' # The quickstart has reached the build.
# shellcheck disable=SC2016
stand_in cc 'read -r _ header; case $MISSING in *"$header"*) exit 1 ;; esac'
# shellcheck disable=SC2016
stand_in pkg-config 'case " $MISSING " in *" $2 "*) exit 1 ;; esac'

# quickstart MISSING: prints its messages and its exit code.
quickstart() {
    { MISSING=$1 PATH=$bin "$scratch/tree/tools/quickstart" >/dev/null; } 2>&1
    echo "exit $?"
}

same 'nothing is missing' 'exit 42' "$(quickstart '')"
same 'an unknown system' 'walrus cannot be built without these:
  the library libisal 2.30 or later
exit 69' "$(quickstart libisal)"

stand_in dnf 'echo dnf has run >&2'
same 'Fedora' 'walrus cannot be built without these:
  the header uthash.h
  the library libisal 2.30 or later
To install them, run: sudo dnf install uthash-devel isa-l-devel
walrus is built with fewer features without these:
  the library liblz4
To install them, run: sudo dnf install lz4-devel
exit 69' "$(quickstart '<uthash.h> libisal liblz4')"
same 'only an optional library is missing' 'exit 42' "$(quickstart raft | tail -n 1)"

mv "$bin"/{dnf,pacman}
rm "$bin"/{ninja,fusermount3}
same 'Arch' 'To install them, run: sudo pacman -S --needed ninja fuse3' "$(quickstart fuse3 | grep '^To install')"
same 'the packages of the tests' 69 "$(PATH=$bin "$top/tools/install-packages" test 2>/dev/null; echo $?)"
finish
