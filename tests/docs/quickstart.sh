#!/bin/bash
# README's first command, in a tree that is built already: installing and building are not tried again.
. "$(dirname "$0")/../fs/lib.sh"
setup
: "${WALRUS:?}"
top=$(cd "$(dirname "$0")/../.." && pwd)
mkdir -p "$WORK/tree/tools" "$WORK/tree/build/fs" "$WORK/tree/build/tools" "$WORK/bin"
ln -s "$top/tools/quickstart" "$top/tools/toolchain.sh" "$WORK/tree/tools"
ln -s "$WALRUSFS" "$WORK/tree/build/fs"
ln -s "$WALRUS" "$WORK/tree/build/tools"
touch "$WORK/tree/build/build.ninja"
echo '#define WALRUS_CLUSTER' >"$WORK/tree/build/build_features.h"
ln -s /bin/true "$WORK/tree/tools/install-packages"
ln -s /bin/true "$WORK/bin/ninja"
# A daemon that still has its log makes files in it, and then rm fails, now and then. Here the daemon is slow to end, and rm looks first.
cat >"$WORK/bin/rm" <<'RM'
#!/bin/sh
flock --nonblock "$2/data" true || { echo "the log is removed under its daemon" >&2; exit 1; }
exec /bin/rm "$@"
RM
cat >"$WORK/bin/fusermount3" <<SLOW
#!/bin/sh
[ "\${1#-u}" != "\$1" ] || exec "$(command -v fusermount3)" "\$@"
daemon=\$(cut -d ' ' -f 2 "$WORK"/tmp.*/data/lock)
"$(command -v fusermount3)" "\$@" || exit
kill -STOP "\$daemon" 2>/dev/null && { sleep 0.3 && kill -CONT "\$daemon"; } &
SLOW
chmod +x "$WORK/bin/rm" "$WORK/bin/fusermount3"
grep -q '^tools/quickstart ' "$top/README.md" || fail "README has another first command"
(cd "$WORK/tree" && TMPDIR=$WORK PATH=$WORK/bin:$PATH tools/quickstart) >"$WORK/shown" 2>&1 || fail "quickstart: $(cat "$WORK/shown")"
grep -q '^benchmark(' "$top/tools/meson.build" || fail "what it builds, which is without tests, has no \`meson test --benchmark\`"
expect "what comes out" "order-17 order-18 order-19 order-17 order-18 order-19 order-20" "$(grep -x 'order-[0-9]*' "$WORK/shown" | xargs)"
expect "what it leaves" "" "$(find "$WORK" -maxdepth 1 -name 'tmp.*')"
finish
