#!/bin/bash
# Builds the Debian packages with tools/release and unpacks them into a scratch root. With only that root, it
# runs the README's examples, passes the sample logs through a mount, and runs the tests of debian/tests.
#
#   debian.sh [DIRECTORY [URL]]     also keeps the packages in DIRECTORY; builds a clone of the git URL, not this tree
# shellcheck disable=SC2154,SC2119
source "$(dirname "$0")/../fs/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
keep=${1:+$(realpath "$1")}
command -v dpkg-buildpackage >/dev/null || skip "no dpkg-buildpackage"
WALRUSFS=true setup
root=$WORK/root
set -o pipefail

sources=$top
if [ $# -gt 1 ]; then
    sources=$WORK/clone
    git -c advice.detachedHead=false clone --quiet --depth 1 "$2" "$sources" || { fail "git clone $2"; finish; }
fi
# Symbols for a debugger and a better compression would only cost time here.
DEB_BUILD_OPTIONS="noautodbgsym parallel=$(nproc)" DEB_CFLAGS_APPEND=-g0 DPKG_DEB_COMPRESSOR_TYPE=gzip \
    "$sources/tools/release" --no-install --output "$WORK" debian >/dev/null || { fail "tools/release debian"; finish; }
rm -rf "$WORK/clone"
[ -z "$keep" ] || cp "$WORK"/*.deb "$keep"
for package in walrusfs walrus-tools libwalrus1 libwalrus-dev; do
    dpkg-deb -x "$WORK/$package"_*.deb "$root" || fail "no package $package"
done

cd "$WORK" || exit 1
export PATH=$root/usr/bin:$PATH WALRUS=$root/usr/bin/walrus WALRUSFS=$root/usr/bin/walrusfs
expect "version" "walrus $(dpkg-deb -f walrus-tools_*.deb Version)" "$(walrus --version)"
grep -q '^ *gcc (>= 4:16)' "$top/debian/control" || fail "the packages do not require GCC 16"
grep -q '^Architecture:.* \(any\|i386\|armhf\)' "$top/debian/control" && fail "a package claims 32-bit architectures"

# The compiler may live outside Debian's packages, so nothing may refer to its directory or its libraries.
for file in "$root"/usr/{bin/*,libexec/walrus/*,lib/*/libwalrus.so.1}; do
    readelf --dynamic "$file" 2>/dev/null | grep -E 'R(UN)?PATH|NEEDED.*lib(gcc_s|atomic|ssp|stdc\+\+)' &&
        fail "${file#"$root"} needs the compiler's files"
done

examples=0
python3 "$top/tests/docs/pages.py" "$top/README.md" 1 || examples=$?
[ $examples = 0 ] || [ $examples = 77 ] || fail "the README's examples"

samples=("${WALRUS_TEST_DATA:-/nonexistent}"/*.log)
if [ ! -f "${samples[0]}" ]; then
    seq -f 'line %g of a made-up log' 2000 >made-up.log
    samples=(made-up.log)
fi
start
for sample in "${samples[@]}"; do
    cat "$sample" >>"$MNT/${sample##*/}" || fail "append $sample"
done
stop
start
for sample in "${samples[@]}"; do
    sed -e "\$a\\" "$sample" >wanted # a last line gains its newline
    same "read $sample" wanted "$MNT/${sample##*/}"
    cat "$MNT/.drain/${sample##*/}" >consumed
    same "consume $sample" wanted consumed
    expect "left of $sample" "" "$(cat "$MNT/.drain/${sample##*/}")"
done
stop
walrus -D "$DATA" check >/dev/null || fail "walrus check"

walrus bench mount --runs=1 --size=100k --dir="$WORK" cat-drain >/dev/null || fail "the installed benchmarks"

for file in bin/walrus-cli share/walrus/prometheus/walrus.rules.yml share/man/man1/walrus-serve.1.gz \
    share/doc/walrus/{CHANGELOG,docs/tutorial.md,examples/workers/worker.py} share/doc/libwalrus-dev/LICENSE.zstd; do
    [ -s "$root/usr/$file" ] || fail "no package has $file"
done
[ -x "$root/usr/share/doc/walrus/examples/workers/worker.sh" ] || fail "the example worker is not executable"
expect "checksums" 4 "$(sha256sum -c SHA256SUMS | grep -c 'deb: OK')"
readarray -t units < <(find "$root" -name '*@.service' -printf '%f\n' | LC_ALL=C sort)
expect "units" "walrus-copy@.service walrus-node@.service walrusfs-remote@.service walrusfs@.service" "${units[*]}"
[ -d "$root/etc/walrus" ] || fail "no package has /etc/walrus"
for package in walrusfs walrus-tools; do
    dpkg-deb -f "$package"_*.deb Depends | grep libraft && fail "$package needs a libraft that Debian 12 lacks"
    dpkg-deb -f "$package"_*.deb Static-Built-Using | grep -q '^raft (= ' || fail "$package does not name its libraft"
done
dpkg-deb -f libwalrus-dev_*.deb Built-Using | grep -q '^libzstd (= ' || fail "libwalrus-dev does not name its libzstd"
fast_crc() {
    nm -D "$root/usr/$1" | grep -c ' crc32_ieee$'
}
expect "nodes use ISA-L's CRC" 1 "$(fast_crc bin/walrusfs)"
expect "the benchmark's reference uses libraft's CRC" 0 "$(fast_crc libexec/walrus/walrus-raft-loop)"
walrus bench cluster --runs=1 --duration=10ms --no-nats --dir="$WORK" single >/dev/null || fail "the installed cluster"

# The real `walrus restart --all` would reach every mount on this machine, so a stand-in records the call and fails.
dpkg-deb -I walrusfs_*.deb postinst | grep -q 'walrus restart' || fail "the package has no postinst"
mkdir stand-in
printf '#!/bin/sh\necho "$*"\nexit 69\n' >stand-in/walrus
chmod +x stand-in/walrus
postinst() {
    PATH=$WORK/stand-in /bin/sh "$top/debian/walrusfs.postinst" configure "$1" 2>/dev/null || echo failed
}
expect "first installation" "" "$(postinst '')"
expect "upgrade" "restart --all" "$(postinst 0.2.1)"

# Purging, below a root of its own. campaign.py tries it on a running system.
mkdir -p system/srv/walrus/{orders,used} system/{queue,other} system/etc/systemd/system/multi-user.target.wants
touch system/srv/walrus/used/file
for unit in "${units[@]}"; do
    ln -s /nonexistent "system/etc/systemd/system/multi-user.target.wants/${unit/@/@orders}"
done
printf '%s\n' '/data /queue walrusfs guard,nofail 0 0' '/dev/sdx /other ext4 defaults 0 0' >system/etc/fstab
guarded=(system/srv/walrus/{orders,used} system/{queue,other})
immutable=
! chattr +i "${guarded[@]}" 2>/dev/null || immutable=system/other
DPKG_ROOT=$WORK/system /bin/sh "$top/debian/walrusfs.postrm" purge || fail "purge"
expect "immutable after a purge" "$immutable" "$(lsattr -d "${guarded[@]}" 2>/dev/null | awk '$1 ~ /i/ { print $2 }')"
expect "left by a purge" "etc/fstab other queue srv/walrus/used/file" \
    "$(find system \( ! -type d -o -empty \) ! -name '*.wants' -printf '%P\n' | sort | xargs)"
chattr -f -i "${guarded[@]}"

export AUTOPKGTEST_TMP=$WORK/autopkgtest
mkdir "$AUTOPKGTEST_TMP"
libdir=$(dirname "$root"/usr/lib/*/libwalrus.so)
MANPATH=$root/usr/share/man sh "$top/debian/tests/command-line" >/dev/null || fail "debian/tests/command-line"
PKG_CONFIG_PATH=$libdir/pkgconfig CPATH=$root/usr/include LIBRARY_PATH=$libdir LD_LIBRARY_PATH=$libdir \
    sh "$top/debian/tests/library" || fail "debian/tests/library"
# Without kcat or a network namespace, some examples did not run. That is a skip, which `tests/run --strict` fails.
[ $examples != 77 ] || [ "$FAILURES" != 0 ] || skip "some of the README's examples did not run; the other checks passed"
finish
