# shellcheck shell=bash disable=SC2154
# The libraries of the static programs. tools/release sources this file.

# The archives are Debian's, also where the compiler of the build has its own. Only libgcc comes from that one.
debian_gcc=/usr/bin/gcc
# Debian 12 has libuv's archive under another name.
uv=uv
[ -f "$($debian_gcc -print-file-name=libuv.a)" ] || uv=uv_a

# Every package whose code is in the programs. MODULE is the name for pkg-config. The archives of a row are linked in
# this order. A release includes the source of the rows with "source", because their licence demands that.
# PACKAGE           MODULE         SOURCE  ARCHIVES
libraries="
libc6-dev           -              source  c
libgcc-$($debian_gcc -dumpversion)-dev -   -
libstdc++-$($debian_gcc -dumpversion)-dev - -
libfuse3-dev        fuse3          source  fuse3
libraft-dev         raft           source  raft
libmicrohttpd-dev   libmicrohttpd  source  microhttpd
libseccomp-dev      libseccomp     source  seccomp
liburing-dev        liburing       -       uring
libisal-dev         libisal        -       isal
libzstd-dev         libzstd        -       zstd
liblz4-dev          liblz4         -       lz4 xxhash
zlib1g-dev          zlib           -       z
libsnappy-dev       snappy         -       snappy stdc++
libuv1-dev          libuv          -       $uv
libssl-dev          openssl        -       ssl crypto z zstd
libjansson-dev      jansson        -       jansson
libncurses-dev      ncursesw       -       ncursesw tinfo
libedit-dev         libedit        -       edit tinfo bsd md
libbsd-dev          -              -
libmd-dev           -              -
libxxhash-dev       -              -
uthash-dev          -              -
"

lib=$work/libraries

each_library() {
    grep . <<<"$libraries"
}

# source_of PACKAGE: prints NAME=VERSION for the source of an installed package.
source_of() {
    dpkg-query -W -f '${source:Package}=${source:Version}\n' "$1" | head -n 1
}

# downloads_of deb|deb-src NAME=VERSION...: prints a directory that has these packages. Later runs find it again.
downloads_of() {
    local directory
    directory=$work/downloads/$(echo "$*" | sha256sum | cut -c -16)
    if [ ! -d "$directory" ]; then
        rm -rf "$directory.new"
        tools/install-packages download "$1" "$directory.new" "${@:2}" >&2
        mv "$directory.new" "$directory"
    fi
    echo "$directory"
}

# Debian has no archive of ISA-L. walrus uses only its checksums and its reader of gzip.
build_isal() {
    make -j"$(nproc)" -f Makefile.unx units="crc igzip" lib
    cp bin/isa-l.a built.a
}

# Debian's archive needs GnuTLS, which cannot be linked statically. walrus serves no HTTPS.
build_microhttpd() {
    ./configure --disable-https --disable-shared --disable-doc --disable-examples --disable-curl \
        --disable-dependency-tracking
    make -j"$(nproc)" -C src/microhttpd libmicrohttpd.la
    cp src/microhttpd/.libs/libmicrohttpd.a built.a
}

# built_archive isal|microhttpd: prints the path of the archive, and builds it unless an earlier run has.
built_archive() {
    local source directory downloads
    source=$(source_of "lib$1-dev")
    # An archive from another recipe may lack parts.
    directory=$work/built/${source//[=:]/_}_$(declare -f "build_$1" | sha256sum | cut -c -8)
    if [ ! -f "$directory/built.a" ]; then
        downloads=$(downloads_of deb-src "$(source_of libisal-dev)" "$(source_of libmicrohttpd-dev)")
        rm -rf "$directory"
        mkdir -p "$work/built"
        logged "unpacking $source" dpkg-source -x "$downloads/${source%=*}"_*.dsc "$directory"
        logged "building $source" in_directory "$directory" "build_$1"
    fi
    echo "$directory/built.a"
}

# provide_archive NAME: puts libNAME.a into $lib. The programs are linked again if it differs from the last run's.
provide_archive() {
    local from file=lib$1.a
    if [ -n "$replacements" ] && [ -f "$replacements/$file" ]; then
        from=$replacements/$file
        say "using $from"
    elif [ "$1" = isal ] || [ "$1" = microhttpd ]; then
        from=$(built_archive "$1")
    else
        from=$($debian_gcc -print-file-name="$file")
    fi
    cp "$from" "$lib/new"
    # libraft has functions of its own with three of liburing's names.
    [ "$1" != raft ] || objcopy -D --redefine-sym=io_uring_{setup=raft_uring_setup,enter=raft_uring_enter} \
        --redefine-sym=io_uring_register=raft_uring_register "$lib/new"
    keep_if_changed "$lib/$file"
}

keep_if_changed() {
    if cmp -s "$lib/new" "$1"; then
        rm "$lib/new"
    else
        mv "$lib/new" "$1"
        # ninja does not know that the programs depend on these files.
        rm -f "$work"/{fs/walrusfs,tools/walrus,tools/client/walrus-cli,tools/bench/walrus-{loops,raft-loop}}
    fi
}

# provide_libraries: fills $lib with the archives, pkg-config files that name them, and static_program.o.
provide_libraries() {
    local module archives name paths
    mkdir -p "$lib"
    while read -r _ module _ archives; do
        paths=
        for name in $archives; do
            provide_archive "$name"
            paths+=" \${libdir}/lib$name.a"
        done
        [ "$module" = - ] || printf '%s\n' "libdir=\${pcfiledir}" "Name: $module" "Description: static" \
            "Version: $(pkg-config --modversion "$module")" "Cflags: $(pkg-config --cflags "$module")" "Libs:$paths" \
            >"$lib/$module.pc"
    done < <(each_library)
    gcc -O2 -Wall -c tools/packaging/static_program.c -o "$lib/new"
    keep_if_changed "$lib/static_program.o"
}

# install_licences DIRECTORY: the notices of all libraries, the licences that they refer to, and a list of versions.
install_licences() {
    local package source
    mkdir -p "$1/common"
    cp tools/packaging/NOTICE "$1/NOTICE"
    while read -r package _; do
        source=$(source_of "$package")
        cp "/usr/share/doc/$package/copyright" "$1/${source%=*}"
        echo "${source/=/ }"
    done < <(each_library) | sort -u >"$1/VERSIONS"
    # Its terms are those of Debian's GCC.
    echo "libgcc $(${CC:-cc} -dumpfullversion)" >>"$1/VERSIONS"
    cp /usr/share/common-licenses/{Apache-2.0,GPL-2,GPL-3,LGPL-2,LGPL-2.1,LGPL-3} "$1/common"
}
