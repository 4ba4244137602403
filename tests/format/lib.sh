# lib.sh - sourced by the format tests: what they plant in logs, and how they compare what reader.py, written from
# docs/internals/format.md alone, finds in a log with what the walrus command says.
# shellcheck shell=bash
export LC_ALL=C

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
skip() { echo "skipped: $*"; exit 77; }
[[ -n ${WALRUS:-} ]] || { echo "set WALRUS to the path of the walrus command" >&2; exit 2; }
[[ -x $WALRUS ]] || { echo "no command at '$WALRUS'" >&2; exit 2; }
for tool in python3 jq cmp mktemp; do command -v "$tool" >/dev/null || skip "no $tool"; done
python3 -c 'import sys; sys.exit(sys.version_info < (3, 9))' || skip "python3 is older than 3.9"

work=$(mktemp -d "${TMPDIR:-/tmp}/walrus-format.XXXXXX")
writer=
trap '[[ -z $writer ]] || kill -9 "$writer" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
unset WALRUS_DATA_DIR WALRUS_INSTANCE_KEY
failures=0 checks=0

walrus() { "$WALRUS" "$@"; }
# plain_log LOG COMMAND...: the command creates the log without compression, and later commands keep that setting
plain_log() { WALRUS_COMPRESS=off walrus -D "$@"; }
# eventually COMMAND...: waits until the command succeeds, and ends the test if it never does
eventually() {
    local end=$((SECONDS + ${WALRUS_TEST_PATIENCE:-90}))
    until "$@"; do
        [[ $SECONDS -lt $end ]] || { echo "FAIL: never: $*"; exit 1; }
        sleep 0.01
    done
}
# Python would compile the reader at each of its starts, which takes as long as reading a small log.
mkdir .reader
cp "$here"/{reader,packs,checksum}.py .reader
python3 -m compileall -q .reader
reader() { PYTHONPATH=$work/.reader python3 -S -m reader "$@"; }
fail() { echo "FAIL: $*"; failures=$((failures + 1)); }
# same NAME A B: the files are equal
same() {
    checks=$((checks + 1))
    cmp -s "$2" "$3" || { fail "$1"; diff "$2" "$3" | head -8 || true; }
}

# compare NAME LOG TOPIC...: both agree on findings, topics, cursors, and the entries of these topics. Never alters LOG.
compare() {
    local name=$1 log=$2 copy=$work/copy topic number kind inputs=()
    shift 2
    walrus -D "$log" check -v --json >check.json || [[ $? == 65 ]]
    reader "$log" --data >read.json || { fail "$name: the reader fails"; return; }
    # jq parses slowly, so it gets only the lines that it needs.
    sed -n '/"kind": "finding"/p' read.json >first_read.json
    # Topics and entries, by a copy: the command may repair a log that it opens.
    rm -rf "$copy"
    cp -r "$log" "$copy"
    # Behind what only a clean mark knows the command goes on with new entries; what is there is compared without it.
    [[ -z ${drop_mark:-} ]] || { rm "$copy/mark" && reader "$copy" --data >read.json; }
    walrus -D "$copy" topic ls --all --json >listed.json
    # A partitioned topic is one line of that listing, while the reader names each partition.
    sed '/"partitions":/d' listed.json >topics.json
    sed -n 's/^{"topic":"\([^"]*\)".*"partitions":.*/\1/p' listed.json |
        xargs -r -n 1 "$WALRUS" -D "$copy" topic ls --json >>topics.json
    : >entries.json
    number=0
    for topic in "$@"; do
        echo $number >>entries.json
        : >"entries-$number.command" >"entries-$number.reader"
        number=$((number + 1))
        walrus -D "$copy" cat --skip-damage --json "$topic" 2>/dev/null >>entries.json
        [[ $name == whole || $name == killed ]] || continue
        walrus -D "$copy" cat "$topic" >stream.command
        reader "$log" --topic "$topic" --raw >stream.reader
        same "$name: stream of $topic" stream.command stream.reader
    done
    walrus -D "$log" dump --json | sed -n '/"kind":"cursor"/p' >dump.json
    if [[ $# == 0 ]]; then sed '/"kind": "entry"/d' read.json; else cat read.json; fi >compared.json
    walrus -D "$copy" stat --json >stat.json
    walrus -D "$copy" group ls --json >groups.json

    for kind in check first_read compared topics entries dump stat groups; do
        inputs+=(--slurpfile "$kind" "$kind.json")
    done
    for kind in findings topics cursors retention groups; do
        : >"$kind.command" >"$kind.reader"
    done
    jq -n -r -f "$here/compare.jq" "${inputs[@]}" --args "$@" >rows || { fail "$name: jq fails"; return; }
    awk '{ print substr($0, length($1) + 2) >$1 }' rows
    for kind in findings topics cursors retention groups; do
        same "$name: $kind (< command, > reader)" "$kind.command" "$kind.reader"
    done
    number=0
    for topic in "$@"; do
        same "$name: entries of $topic" "entries-$number.command" "entries-$number.reader"
        number=$((number + 1))
    done
}

# place LOG FILTER: segment file and byte of the last item of `walrus dump` that the jq filter selects
place() { walrus -D "$1" dump --json | jq -r "select($2) | \"\(.file) \(.file_offset) \(.file_bytes)\"" | tail -n 1; }
# zero FILE OFFSET BYTES, flip FILE OFFSET
zero() { dd if=/dev/zero of="$1" bs=1 seek="$2" count="$3" conv=notrunc status=none; }
flip() {
    python3 -c 'import sys
with open(sys.argv[1], "r+b") as f:
    f.seek(int(sys.argv[2])); byte = f.read(1)[0]; f.seek(-1, 1); f.write(bytes([byte ^ 0x10]))' "$1" "$2"
}
# plant LOG: a fresh copy of it in `planted`
# Without the clean mark: what these tests take away must be judged by what is left.
plant() { rm -rf planted; cp -r "$1" planted; rm -f planted/mark; }
# found VERDICT FILE OFFSET: both said this of exactly this place
found() {
    checks=$((checks + 1))
    local said
    for said in findings.command findings.reader; do
        grep -q "^\[\"$1\",\"$2\",$3," "$said" || { fail "${said#*.}: no finding '$1' at $2:$3"; cat "$said"; }
    done
}
# judged FILE OFFSET: how a record with a broken header is to be judged, as a pattern for found(). Where one of the first two bytes of
# its checksum, which is random, is zero, they may be bytes that never came, and then it may be torn.
judged() {
    if od -An -tx1 -j "$2" -N 2 "$1" | grep -q 00; then echo '\(damaged\|torn\)'; else echo damaged; fi
}
clean() {
    checks=$((checks + 1))
    [[ ! -s findings.reader && ! -s findings.command ]] || fail "$1: findings in a whole log"
}

# but_trimmed NAME: nothing was found but what is trimmed
but_trimmed() {
    checks=$((checks + 1))
    ! grep -v '^\["trimmed"' findings.command findings.reader || fail "$1: findings in a whole log"
}

# the end of a test
report() {
    echo "$checks checks, $failures failed"
    [[ $failures == 0 ]]
}
