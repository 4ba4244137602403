#!/bin/bash
# A damaged entry: what is before it is read, then the read fails and says where; nothing wrong is ever handed out.
. "$(dirname "$0")/../lib.sh"
export WALRUS_RETENTION=all
setup
start -o compress_delay=1d # the entry must still be in a plain block when it is damaged
cd "$MNT" || exit 99
# The entry is in a write of its own, so that it shares its record with no other.
for range in '1 499' '500 500' '501 1000'; do
    # shellcheck disable=SC2086
    seq -f 'entry number %g' $range >>topic
done
seq -f 'entry number %g' 1000 >"$WORK/wanted"
echo fine >>other
cd / && stop
python3 - "$DATA" <<'PY' || exit 99
import pathlib, sys
hits = 0
for path in pathlib.Path(sys.argv[1]).iterdir():
    content = path.read_bytes()
    at = content.find(b'entry number 500')
    if at >= 0:
        hits += 1
        with open(path, 'r+b') as f:
            f.seek(at + 14)
            f.write(b'6')
sys.exit(hits != 1)
PY
start
cd "$MNT" || exit 99
cat topic >"$WORK/got" 2>"$WORK/message" && fail "cat of a damaged topic succeeded"
grep -q "Bad message" "$WORK/message" || fail "cat: $(cat "$WORK/message")"
# A splice fails for the whole page that has the damage. The cat of uutils stops there, while the others go on with read(2).
intact=$(head -n 499 "$WORK/wanted" | wc -c)
[[ $(cat --version 2>&1) != *uutils* ]] || [ "$(wc -c <"$WORK/got")" = "$intact" ] || intact=$((intact - intact % $(getconf PAGESIZE)))
head -c "$intact" "$WORK/wanted" | cmp - "$WORK/got" || fail "what is before the damage"
grep -c . .records/topic >"$WORK/got" 2>"$WORK/message" && fail ".records of a damaged topic"
grep -q "Bad message" "$WORK/message" || fail ".records: $(cat "$WORK/message")"
cat .drain/topic >"$WORK/got" 2>"$WORK/message" && fail ".drain of a damaged topic succeeded"
grep -q "Bad message" "$WORK/message" || fail ".drain: $(cat "$WORK/message")"
head -n 499 "$WORK/wanted" | cmp - "$WORK/got" || fail "what was consumed before the damage"
# Where it is.
sed -n 's/^last_error //p' .stat/topic | grep -qE "^EBADMSG .*'topic'.*segment" || fail "last error: $(cat .stat/topic)"
grep -qE " EBADMSG uid=[0-9]+ .*segment" .walrus/errors || fail "errors: $(cat .walrus/errors)"
# What lies behind it is there, and so is everything else.
offset=$(head -n 500 "$WORK/wanted" | wc -c)
tail -n +501 "$WORK/wanted" | cmp - <(dd if=topic iflag=skip_bytes skip="$offset" status=none) || fail "what is behind the damage"
expect "the other topic" fine "$(cat other)"
echo more >>topic || fail "an append to a damaged topic"
expect "appended" more "$(tail -n1 topic)"

# What the opening itself finds: told at the start, and to who looks later.
cd / && stop
place=$("$WALRUS" -D "$DATA" dump --json | jq -r 'select(.kind == "catalog" and .note == "topic created") | .file_offset' | head -n1)
printf '\377' | dd of="$DATA/catalog" bs=1 seek=$((place + 20)) conv=notrunc status=none
start
grep -q "catalog: damaged at" "$WORK/stderr" || fail "the start says nothing: $(cat "$WORK/stderr")"
grep -qE " EBADMSG uid=[0-9]+ recovery: catalog: damaged at [0-9]+$" "$MNT/.walrus/errors" ||
    fail "found at the opening: $(cat "$MNT/.walrus/errors")"
finish
