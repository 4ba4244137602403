#!/bin/bash
# docs/containers.md: what it runs in plain namespaces, as it stands there.
source "$(dirname "$0")/../lib.sh"
page=$(dirname "$0")/../../../docs/containers.md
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

# The examples without a line that says what they need.
awk -v place="$place" '/^```/ { inside = $0 == "```sh"; first = 1; next }
    inside && first { first = 0; inside = !/^# Needs /; count += inside }
    inside { print >(place "/block" count) }' "$page"
count=$(find "$place" -name 'block*' | wc -l)
[ "$count" = 3 ] || { echo "$count blocks" >&2; exit 1; }
failed=0
for number in 1 2 3; do
    mkdir "$place/$number"
    printed=$(cd "$place/$number" && timeout 100 bash -eu "$place/block$number" 2>"$place/said" | tail -n 1)
    [ "$printed" = hello ] || { echo "block $number printed '$printed': $(cat "$place/said")" >&2; failed=1; }
done
exit $failed
