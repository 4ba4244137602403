#!/bin/bash
# The wrap of docs/embedding.md, as printed there, gives dependency('walrus') as a shared and as a static library.
# shellcheck disable=SC2154
source "$(dirname "$0")/../library/lib.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)
unset "${!WALRUS@}"

# block LANGUAGE: the last block of the page in that language
block() {
    awk -v fence="\`\`\`$1" '$0 == fence { inside = 1; text = ""; next } /^```/ { inside = 0 }
        inside { text = text $0 "\n" } END { printf "%s", text }' "$top/docs/embedding.md"
}
needed() {
    readelf -d build-app/app | sed -n 's/.*NEEDED.*\[\(libwalrus.*\)\]/\1/p'
}

cd "$scratch" || exit 1
mkdir subprojects
ln -s "$top" subprojects/walrus
block ini >subprojects/walrus.wrap
block meson >meson.build
block c >app.c
# Even on a machine that has walrus installed.
meson setup build-app --force-fallback-for=walrus >log 2>&1 || { cat log; exit 1; }
same 'shared' 'entry 0' "$(bash -eu -c "$(block sh)" | tee log | tail -n 1)"
same 'shared, needs' libwalrus.so.1 "$(needed)"

{ meson configure build-app -Dwalrus:default_library=static && ninja -C build-app app; } >>log 2>&1 || fail 'static build'
same 'static' 'entry 1' "$(build-app/app)"
same 'static, needs' '' "$(needed)"
[ "$failures" = 0 ] || tail -n 40 log
finish
