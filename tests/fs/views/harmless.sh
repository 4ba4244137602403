#!/bin/bash
# Tools that look at everything consume nothing, and never meet the control files.
. "$(dirname "$0")/../waits.sh"
setup
find_logs
start
cd "$MNT" || exit 99

mkdir space
for log in "${LOGS[@]}"; do
    cat "$log" >>"$(basename "$log")"
done
seq 500 >space/numbers
find . -type f | sort >"$WORK/names"
find . -type f -exec sha256sum {} + | sort -k2 >"$WORK/sums"

expect "control files are not listed" "" "$(ls -A | grep '^\.')"
[ -d .drain ] || fail ".drain does not resolve"
[ -f .batch ] || fail ".batch does not resolve"

expect "grep -r" 1 "$(grep -r '^499$' . | wc -l)"
expect "grep -rc" "$(cat "${LOGS[0]}" | grep -c '')" "$(grep -c '' "$(basename "${LOGS[0]}")")"
tar cf "$WORK/all.tar" . || fail "tar"
mkdir "$WORK/untar" && tar xf "$WORK/all.tar" -C "$WORK/untar"
(cd "$WORK/untar" && find . -type f -exec sha256sum {} + | sort -k2) >"$WORK/got"
same "tar" "$WORK/sums" "$WORK/got"
cp -r . "$WORK/copy" || fail "cp -r"
(cd "$WORK/copy" && find . -type f -exec sha256sum {} + | sort -k2) >"$WORK/got"
same "cp" "$WORK/sums" "$WORK/got"
if has_tool rsync; then
    rsync -a ./ "$WORK/rsync/" || fail "rsync"
    (cd "$WORK/rsync" && find . -type f -exec sha256sum {} + | sort -k2) >"$WORK/got"
    same "rsync" "$WORK/sums" "$WORK/got"
fi
find . -type f -exec stat {} + >/dev/null || fail "find -exec stat"
python3 -c "
import mmap, shutil, sys
shutil.copyfile('space/numbers', sys.argv[1])
with open('space/numbers', 'rb') as f:
    m = mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ, flags=mmap.MAP_PRIVATE)
    sys.exit(bytes(m) != open(sys.argv[1], 'rb').read())
" "$WORK/sendfile" || fail "sendfile, mmap"
same "sendfile" space/numbers "$WORK/sendfile"

# Everything is still there to be consumed, once.
while read -r name; do
    cat ".drain/$name" >"$WORK/got"
    with_last_newline "$WORK/copy/$name" >"$WORK/wanted"
    same "$name is still to be consumed" "$WORK/wanted" "$WORK/got"
done <"$WORK/names"
cd /
stop
start -o showctl
for name in .batch .consume .cursor .drain .follow .peek; do
    ls -A "$MNT" | grep -qxF "$name" || fail "-o showctl does not list $name"
done
finish
