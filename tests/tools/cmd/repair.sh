#!/bin/bash
# walrus check --repair: whole afterwards, the second one changes nothing, and what was dropped is kept beside the log.
. "$(dirname "$0")/../lib.sh"
export WALRUS_RETENTION=all

# item FILTER: file, offset and length of the first item of dump for which the Python expression over `i` is true.
item() {
    "$WALRUS" dump --json | "$python" -c '
import json, sys
for line in sys.stdin:
    i = json.loads(line)
    if i.get("file") and eval(sys.argv[1]):
        print(i["file"], i["file_offset"], i["file_bytes"])
        break
' "$1"
}

sum_of() { (cd "$WALRUS_DATA_DIR" && find . -type f ! -name lock -exec sha256sum {} + | sort); }

# repaired NAME: repairs, and a second repair finds nothing and leaves every byte as it is.
repaired() {
    sum_of >"$tmp/damaged"
    expect 65 "$WALRUS" check --dry-run
    sum_of >"$tmp/after"
    cmp -s "$tmp/damaged" "$tmp/after" || fail "$1: a dry run has changed something"
    expect 0 "$WALRUS" check --repair
    out_has "clean:"
    sum_of >"$tmp/after"
    expect 0 "$WALRUS" check --repair
    out_has "nothing to repair"
    sum_of >"$tmp/again"
    cmp -s "$tmp/after" "$tmp/again" || fail "$1: the second repair has changed something"
    expect 0 "$WALRUS" stat --json
    json 'all(i.get("recovered_damages", 0) == 0 for i in o)'
}

lines 1000 >"$tmp/lines"
expect 0 plain "$WALRUS" produce t --each "$tmp/lines" # so that damage costs one entry
seq 100 | expect 0 "$WALRUS" produce u
expect 0 "$WALRUS" group create g
expect 0 "$WALRUS" consume -g g u -n 30
cp -a "$WALRUS_DATA_DIR" "$tmp/whole"
again() {
    rm -rf "$WALRUS_DATA_DIR"
    cp -a "$tmp/whole" "$WALRUS_DATA_DIR"
}

# ---- nothing to repair
sum_of >"$tmp/before"
expect 0 "$WALRUS" check --repair
out_has "nothing to repair"
sum_of | cmp -s - "$tmp/before" || fail "a repair of a whole log has changed it"

# ---- entries in the middle
read -r file offset bytes < <(item 'i["kind"] == "entry" and i["topic"] == "t" and i["sequence"] == 500')
complement "$file" $((offset + bytes / 2)) 1
dd if="$WALRUS_DATA_DIR/$file" bs=1 skip="$offset" count="$bytes" of="$tmp/lost" status=none
repaired "an entry"
sed 501d "$tmp/lines" >"$tmp/without"
expect 0 "$WALRUS" cat t
out_is "$tmp/without"
expect 0 "$WALRUS" cat t --json -o 499:502
json '[i["sequence"] for i in o] == [499, 501, 502]'
cp -a "$WALRUS_DATA_DIR" "$tmp/other"
expect 0 "$WALRUS" consume t -e
out_is "$tmp/without"
expect 0 "$WALRUS" topic info t
grep -Eq 'default +1000 +0 +0' "$tmp/out" || fail "what is gone counts as lag: $(tail -n 1 "$tmp/out")"
# it is no success, for a group that has passed it and for one without a cursor
expect 0 "$WALRUS" job wait t 499 501
for group in default g; do
    expect 1 "$WALRUS" job wait -g $group t 500
    err_has "job 500 of 't' may not have run"
done
expect 1 "$WALRUS" job wait t 499 500 501
[ "$(grep -c 'may not have run' "$tmp/err")" = 1 ] || fail "its neighbors: $(cat "$tmp/err")"
# the line of the report, and its bytes
grep -q "^t	$file	$offset	$bytes	500	501	" "$WALRUS_DATA_DIR/repair-1.report" || fail "the report: $(cat "$WALRUS_DATA_DIR/repair-1.report")"
place=$(awk -F'\t' '$1 == "t" { print $7 }' "$WALRUS_DATA_DIR/repair-1.report")
dd if="$WALRUS_DATA_DIR/repair-1.bytes" bs=1 skip="$place" count="$bytes" status=none | cmp - "$tmp/lost" || fail "the dropped bytes"
# and it goes on
echo next | expect 0 "$WALRUS" produce t
expect 0 "$WALRUS" cat t --json -o 1000
json '[i["sequence"] for i in o] == [1000]'
expect 0 "$WALRUS" check

# ---- one taken and acknowledged at a time
rm -rf "$WALRUS_DATA_DIR" && mv "$tmp/other" "$WALRUS_DATA_DIR"
expect 0 "$WALRUS" cursor set t 490
expect 0 "$WALRUS" consume t -n 20 --exec 'cat >/dev/null'
expect 0 "$WALRUS" group describe default --json
json 'o[0]["cursor"] == 511 and o[0]["lag"] == 489'

# ---- a block's header
again
read -r file offset bytes < <(item 'i["kind"] == "block" and i["topic"] == "u"')
complement "$file" $((offset + 24)) 40
repaired "a block's header that the clean mark knows"
seq 100 >"$tmp/hundred"
expect 0 "$WALRUS" cat u
out_is "$tmp/hundred"
again
rm "$WALRUS_DATA_DIR/mark"
complement "$file" $((offset + 24)) 40
repaired "a block's header"
expect 0 "$WALRUS" cat u
[ ! -s "$tmp/out" ] || fail "entries of a lost block"
seq 1 | expect 0 "$WALRUS" produce u
expect 0 "$WALRUS" cat u --json
json '[i["sequence"] for i in o] == [30]' # up to there the group's cursor tells of them

# ---- catalogue, cursors, headers of files
again
complement catalog 0 64
repaired "the catalogue's header"
expect 0 "$WALRUS" cat t
out_is "$tmp/lines"
again
rm "$WALRUS_DATA_DIR/catalog"
expect 65 "$WALRUS" check
err_has "check --repair"
expect 0 "$WALRUS" check --repair
expect 0 "$WALRUS" cat t
out_is "$tmp/lines"
again
read -r file offset bytes < <(item 'i["kind"] == "cursor"')
complement cursors 0 64
complement cursors "$offset" 128
repaired "the cursors"
expect 0 "$WALRUS" consume -g g u -e
out_is "$tmp/hundred"
again
rm "$WALRUS_DATA_DIR/cursors"
repaired "no cursors"
again
complement segment-0000000000000001 0 64
repaired "a segment file's header"
expect 0 "$WALRUS" cat t
out_is "$tmp/lines"

# ---- a lost record of the catalogue may have said what to keep
again
unset WALRUS_RETENTION
rm -rf "$WALRUS_DATA_DIR"
expect 0 "$WALRUS" produce t "$tmp/lines"
expect 0 "$WALRUS" topic config --retention=bytes:1G t
expect 0 "$WALRUS" stat --json
json 'any(i.get("retention") == "default" for i in o)'
read -r file offset bytes < <(item 'i["kind"] == "catalog" and "changed" in i["note"]')
complement "$file" $((offset + 8)) 8
repaired "a topic's settings"
expect 0 "$WALRUS" stat --json
json 'any(i.get("retention") == "all" for i in o)'
expect 0 "$WALRUS" cat t
out_is "$tmp/lines"
export WALRUS_RETENTION=all

# ---- refused while somebody has it
again
"$WALRUS" consume --exec 'exec sleep 1000' t >/dev/null 2>&1 &
other=$!
until_true grep -qw "$other" "$WALRUS_DATA_DIR/lock" # who had it before stands there, too
expect 75 "$WALRUS" check --repair
kill "$other"
wait "$other" 2>/dev/null

# ---- a damaged list of failed jobs turns none into a success, with and without a repair
for first in "stat" "check --repair"; do
    again
    seq 10 | expect 0 "$WALRUS" produce jobs
    # shellcheck disable=SC2016 # the job expands its own command
    "$WALRUS" consume -g g -n 3 --dead-letter failed --fail-on 1 --exec 'read -r n; [ "$n" != 2 ]' jobs >/dev/null 2>&1
    expect 0 "$WALRUS" job wait -g g jobs 0 2
    complement .notes $(($(stat -c %s "$WALRUS_DATA_DIR/.notes") - 8)) 8
    # shellcheck disable=SC2086
    expect 0 "$WALRUS" $first
    expect 1 "$WALRUS" job wait -g g jobs 1
    err_has "job 1 of 'jobs' may have failed"
    expect 0 "$WALRUS" consume -g g -n 1 --exec true jobs
    expect 0 "$WALRUS" job wait -g g jobs 3
done

# ---- in JSON
again
read -r file offset bytes < <(item 'i["kind"] == "entry" and i["topic"] == "u" and i["sequence"] == 50')
complement "$file" "$offset" "$bytes"
expect 0 "$WALRUS" check --repair --json
json '[(i["kind"], i["file_offset"], i["topic"], i["first_sequence"], i["next_sequence"]) for i in o if i["type"] == "repair"][0] == ("entries-gone", '"$offset"', "u", 50, 51)'
json '[i for i in o if i["type"] == "repair_summary"][0]["gone_entries"] == 1 and o[-1]["clean"] is True and o[-1]["gone"] == 1'

finish
