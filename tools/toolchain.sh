# shellcheck shell=sh
# Sourced by the scripts that build walrus, from the top of the tree.

# Exits unless the C compiler is one that meson.build accepts. It runs before anything is installed.
require_compiler() {
    # shellcheck disable=SC2086
    printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | ${CC:-cc} -E - >/dev/null 2>&1 && return 0
    # shellcheck disable=SC2086
    found=$(${CC:-cc} --version 2>/dev/null | head -n 1)
    echo "walrus needs GCC 16 or later, but ${CC:-cc} is ${found:-missing}." \
        "Put a newer cc first in PATH, or name it in CC; see docs/installing.md#the-compiler" >&2
    exit 69
}

# Puts the system's programs first in PATH, because a python3 behind a version manager takes ten times as long to start.
# Debian 12's own compilers and Node.js are too old, so links in build-toolchain keep those of the caller.
prefer_system_programs() {
    links=$PWD/build-toolchain
    mkdir -p "$links" || exit 73
    for program in cc c++ gcc g++ gcov node; do
        found=$(command -v $program) || continue
        # shellcheck disable=SC3013 # dash and busybox have -ef
        [ "$found" -ef "$links/$program" ] || ln -sfn "$found" "$links/$program"
    done
    export PATH="$links:/usr/sbin:/usr/bin:/sbin:/bin:$PATH"
}
