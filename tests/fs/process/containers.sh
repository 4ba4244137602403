#!/bin/bash
# The ways of "Containers" in docs/running.md, in plain namespaces.
source "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "only root may make these namespaces"
unshare --user --map-root-user --mount true 2>/dev/null || skip "no user namespaces here"

place=$(mktemp -d)
leave() {
    umount -l "$place"/*/shared/mnt "$place"/*/shared 2>/dev/null
    rm -rf "$place"
}
trap leave EXIT
mkdir "$place/bin"
ln -s "$(readlink -f "$WALRUSFS")" "$place/bin/walrusfs"
ln -s "$(readlink -f "$WALRUS")" "$place/bin/walrus"
export PATH=$place/bin:$PATH
unset WALRUS_DATA_DIR

# A mount needs CAP_SYS_ADMIN only in its own user namespace.
cat >"$place/block1" <<'END'
unshare --user --map-root-user --mount sh -c 'mkdir -p data mnt && walrusfs -o revive data mnt &&
    echo hello >>mnt/t && cat mnt/.drain/t && umount mnt'
END
# Without the capability, only the command line works.
cat >"$place/block2" <<'END'
unshare --mount setpriv --bounding-set -sys_admin --inh-caps -sys_admin sh -c '! walrusfs data mnt &&
    echo hello | walrus -D data produce t && walrus -D data consume t'
END
# A sidecar mounts on a shared volume.
cat >"$place/block3" <<'END'
mkdir -p shared data && mount --bind shared shared && mount --make-shared shared && mkdir -p shared/mnt
unshare --mount --propagation unchanged sh -c 'walrusfs -o revive data shared/mnt && echo hello >>shared/mnt/t'
cat shared/mnt/.drain/t
umount shared/mnt shared
END
failed=0
for number in 1 2 3; do
    mkdir "$place/$number"
    printed=$(cd "$place/$number" && timeout 100 bash -eu "$place/block$number" 2>"$place/said" | tail -n 1)
    [ "$printed" = hello ] || { echo "block $number printed '$printed': $(cat "$place/said")" >&2; failed=1; }
done
exit $failed
