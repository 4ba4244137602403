#!/bin/bash
# What an installation gives: a program is built with pkg-config against the installed files, with the shared library and
# with the static one, and runs; names of the library's own are nobody else's business.
#
#   install.sh MESON BUILD_DIR EXAMPLES_SOURCE_DIR CC VERSION [--c++|--system]
#
# --c++ only builds the example in C++, and --system only installs into an overlay of /. Nothing of walrus is compiled.
source "$(dirname "$0")/lib.sh"
meson=$1 build_dir=$2 source_dir=$3 cc=$4 version=$5 part=${6-}
unset WALRUS_DATA_DIR WALRUS_INSTANCE_KEY WALRUS_FSYNC WALRUS_RETENTION WALRUS_BACKEND DESTDIR

if nm "$build_dir/engine/libwalrus.a" | grep -q '__asan_init\|__tsan_init\|__tsan_func_entry'; then
    skip "a sanitizer's library is not what is installed"
fi

root=$scratch/root
"$meson" install -C "$build_dir" --no-rebuild --destdir "$root" >"$scratch/install.log" 2>&1 ||
    { cat "$scratch/install.log"; fail install; finish; }
pc=$(find "$root" -name walrus.pc)
export PKG_CONFIG_PATH=${pc%/*} PKG_CONFIG_SYSROOT_DIR=$root PKG_CONFIG_ALLOW_SYSTEM_CFLAGS=1
libdir=$(dirname "${pc%/*}")

# Installed into the system (over which a file system in memory lies here): the loader knows the library from then on.
in_the_system() {
    mount -t tmpfs none "$1" && mkdir "$1/upper" "$1/work" "$1/all" &&
        mount -t overlay none -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/all" || return 77
    for directory in /proc /dev "$2" "$3"; do
        mount --rbind "$directory" "$1/all$directory" || return 77
    done
    chroot "$1/all" "$4" install -C "$2" --no-rebuild >/dev/null && chroot "$1/all" ldconfig -p | grep -o '^\s*libwalrus.so.1 '
}
if [ "$part" = --system ]; then
    [ "$(id -u)" = 0 ] && [[ ${libdir#"$root"} == /usr/* ]] || skip "needs root, and a prefix in /usr"
    mkdir "$scratch/system"
    known=$(export -f in_the_system && unshare --mount bash -c 'in_the_system "$@"' - "$scratch/system" "$build_dir" "$(cd "$source_dir/.." && pwd)" "$meson")
    [ $? != 77 ] || skip "no overlay of / here"
    same 'the loader knows it' libwalrus.so.1 "$(xargs <<<"$known")"
    finish
fi

# docs/embedding.md, as it stands: its program, and its command lines. pkg-config finds what was installed here.
page=$source_dir/../docs/embedding.md
blocks() { # LANGUAGE NUMBER: that block of the page
    awk -v fence="\`\`\`$1" -v wanted="$2" '$0 == fence { inside = ++count == wanted; next } /^```/ { inside = 0 } inside' "$page"
}
mkdir "$scratch/bin" "$scratch/app"
cat >"$scratch/bin/pkg-config" <<WRAPPER
#!/bin/sh
$(command -v pkg-config) "\$@" | sed "s|$root/usr/include|/usr/include|g; s|$root/usr/lib|/usr/lib|g"
WRAPPER
chmod +x "$scratch/bin/pkg-config"
run_block() { # NUMBER
    (cd "$scratch/app" && PATH=$scratch/bin:$PATH bash -eu -c "$(blocks sh "$1")") || fail "the command lines $1 of embedding.md"
}
if [ "$part" = --c++ ]; then
    command -v c++ >/dev/null || skip "no C++ compiler"
    cp "$source_dir/raii.cpp" "$scratch/app"
    run_block 2
    finish
fi

same 'version of the package' "$version" "$(pkg-config --modversion walrus)"
same 'headers' \
    'walrus.h walrus_backup.h walrus_compress.h walrus_consume.h walrus_error.h walrus_inspect.h walrus_jobs.h walrus_metadata.h walrus_once.h walrus_repair.h walrus_undo.h' \
    "$(find "$root" -path '*/include/walrus/*' -printf '%f\n' | sort | tr '\n' ' ' | sed 's/ $//')"
same 'libraries' "libwalrus.a libwalrus.so libwalrus.so.1 libwalrus.so.1.0.0" \
    "$(find "$libdir" -maxdepth 1 -name 'lib*' -printf '%f\n' | sort | tr '\n' ' ' | sed 's/ $//')"
same 'soname' libwalrus.so.1 "$(readelf -d "$libdir/libwalrus.so" | sed -n 's/.*SONAME.*\[\(.*\)\]/\1/p')"
# The installed manual lacks most of the source tree, so a link that works there may be dead here.
for readme in "$root"/usr/{,local/}share/doc/walrus/README.md; do
    [ ! -e "$readme" ] || python3 "$source_dir/../tests/structure/test_links.py" "${readme%/*}" || fail 'links in the manual'
done

# The sysroot is put before the paths of packages that are installed for real too: those are found without it.
flags() {
    pkg-config "$@" walrus | sed "s|$root/usr/include|/usr/include|g; s|$root/usr/lib|/usr/lib|g"
}
try() { # WHAT PROGRAM
    same "$1" '5 entries, the last one is number 4 at offset 8' "$(seq 5 | LD_LIBRARY_PATH=$libdir "$2" "$scratch/log-$1" orders)"
}

# shellcheck disable=SC2046
"$cc" "$source_dir/produce.c" $(flags --cflags --libs) -o "$scratch/shared" || fail 'link with the shared library'
try shared "$scratch/shared"
same 'needs the shared library' libwalrus.so.1 "$(readelf -d "$scratch/shared" | sed -n 's/.*NEEDED.*\[\(libwalrus.*\)\]/\1/p')"

# shellcheck disable=SC2046
"$cc" "$source_dir/produce.c" $(flags --cflags) -l:libwalrus.a -Wl,--as-needed $(flags --static --libs) -o "$scratch/static" ||
    fail 'link with the static library'
try static "$scratch/static"
same 'needs no shared library' '' "$(readelf -d "$scratch/static" | sed -n 's/.*NEEDED.*\[\(libwalrus.*\)\]/\1/p')"

# A program with functions that are called as some inside the library: each side gets its own.
cat >"$scratch/clash.c" <<'C'
#include <stdlib.h>
#define main produce_main
#include "produce.c"
#undef main
#define MINE(name) void name(void); void name(void) { abort(); }
MINE(crc32c) MINE(topic_append) MINE(error_set) MINE(io_full_write) MINE(log_open_on) MINE(cursor_read) MINE(topic_wake)
int main(int argc, char **argv) { return produce_main(argc, argv); }
C
for kind in shared static; do
    first=()
    [ $kind = static ] && first=(-l:libwalrus.a)
    # shellcheck disable=SC2046
    "$cc" -I"$source_dir" "$scratch/clash.c" $(flags --cflags) "${first[@]}" -Wl,--as-needed $(flags --static --libs) \
        -o "$scratch/clash-$kind" || fail "link with names of its own, $kind"
    try "clash-$kind" "$scratch/clash-$kind"
done

# Where the static library contains zstd, older link commands still work, and a program may have zstd's names too.
# On Debian it always does.
if [ -e /etc/debian_version ] || ! flags --static --libs | grep -q -e -lzstd; then
    sed 's/^MINE(crc32c)/MINE(ZSTD_compressCCtx) MINE(ZSTD_freeDCtx) &/' "$scratch/clash.c" >"$scratch/own_zstd.c"
    # shellcheck disable=SC2046
    "$cc" -I"$source_dir" "$scratch/own_zstd.c" $(flags --cflags) "$libdir/libwalrus.a" -luring -lisal -pthread \
        -o "$scratch/own-zstd" || fail 'link without zstd'
    try own-zstd "$scratch/own-zstd"
fi

# The program of docs/embedding.md.
blocks c 1 >"$scratch/app/app.c"
run_block 1
for kind in shared static; do
    same "embedding.md, $kind" 'entry 0' "$(cd "$scratch/app" && WALRUS_DATA_DIR=log-$kind LD_LIBRARY_PATH=$libdir ./app-$kind)"
done
same 'embedding.md, command lines' 3 "$(printf '%s\n' "$(blocks sh 1)" "$(blocks sh 2)" | grep -c pkg-config)"
finish
