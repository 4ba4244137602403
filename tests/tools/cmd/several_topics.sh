#!/bin/bash
# cat, tail and topic config with several topics or a directory; tail --since; job ls -n.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

# prints TEXT COMMAND...: the words that walrus prints
prints() {
    expect 0 "$WALRUS" "${@:2}"
    [ "$(xargs <"$tmp/out")" = "$1" ] || fail "${*:2} printed: $(xargs <"$tmp/out")"
}

printf 'a1\na2\n' | expect 0 "$WALRUS" produce logs/a
printf 'b1\nb2\n' | expect 0 "$WALRUS" produce logs/deep/b
echo other | expect 0 "$WALRUS" produce logsother
expect 0 "$WALRUS" topic create --partitions 2 logs/p
echo p0 | expect 0 "$WALRUS" produce logs/p/0
echo p1 | expect 0 "$WALRUS" produce logs/p/1

# ---- cat
prints "other a1 a2" cat logsother logs/a
prints "a1 a2 b1 b2 p0 p1" cat logs
prints "a1 a2 b1" cat -n 3 logs/
prints "logs/a:a2 logs/deep/b:b2" cat -o -1 -f '%t:%s\n' logs/a logs/deep
expect 0 "$WALRUS" cat --json logs/deep logs/p
json '[e["topic"] for e in o] == ["logs/deep/b", "logs/deep/b", "logs/p/0", "logs/p/1"]'
expect 0 "$WALRUS" cat --json logs/p
json 'all("topic" not in e for e in o)'
for command in cat tail "topic config" "topic config --sync=each"; do
    # shellcheck disable=SC2086 # a command may have several words
    expect 66 "$WALRUS" $command logs/a missing
    out_is /dev/null
    # shellcheck disable=SC2086
    expect 64 "$WALRUS" $command ""
done

# ---- more topics, longer names and longer texts than one request takes
long=many/$(printf '%0250d/' 1 2 3)
many=(many/{100..229} many/parted "$long"{230..237})
mkdir -p "$tmp/files/$long"
touch "$tmp/files/many/parted"
expect 0 "$WALRUS" topic create --partitions 2 many/parted # it is left out of the answer
for name in "${many[@]}"; do
    [ "$name" != many/parted ] || continue
    i=${name##*/}
    width=$((i % 10 == 0 ? 32762 + i % 3 : i)) # some topics have 32 KiB, or one byte more or less
    printf '%s\n%0*d\n' "$i" "$width" "$i" >"$tmp/files/$name"
    printf '%s\t%s\n%s\t%0*d\n' "$name" "$i" "$name" "$width" "$i"
done >"$tmp/batch"
echo COMMIT >>"$tmp/batch"
expect 0 "$WALRUS" batch <"$tmp/batch"
as_on_files() {
    expect 0 "$WALRUS" "$@" "${many[@]}"
    (cd "$tmp/files" && "$@" "${many[@]}") >"$tmp/wanted"
    cmp <(grep -v '^==>\|^$' "$tmp/out") <(grep -v '^==>\|^$' "$tmp/wanted") >&2 || fail "$* differs on topics"
}
as_on_files cat
as_on_files tail -n 1
as_on_files grep -n '[07]$'

# ---- topic config
expect 0 "$WALRUS" topic config logs/a retention=all logs/p
expect 0 "$WALRUS" topic config --json logs logsother
json '[(t["topic"], t["retention"] == "all", t["sync_inherited"]) for t in o] == [
    ("logs/a", True, True), ("logs/deep/b", False, True), ("logs/p", True, True), ("logsother", False, True)]'
expect 64 "$WALRUS" topic config logs/a retention 1h
expect 66 "$WALRUS" topic config logsother logs sync=each unique=1h
err_has "add --recursive"
expect 0 "$WALRUS" topic config --recursive logs/deep sync=each
expect 0 "$WALRUS" topic config logs
[ "$(grep -x 'topic=.*\|sync=each' "$tmp/out" | xargs)" = "topic=logs/a topic=logs/deep/b sync=each topic=logs/p" ] ||
    fail "the settings of a directory: $(cat "$tmp/out")"

# ---- tail
prints "==> logs/a <== a2 ==> logs/deep/b <== b2 ==> logs/p <== p0 p1" tail -n 1 logs
prints "logsother logs/a" tail -n 1 --format '%t\n' logsother logs/a
expect 0 "$WALRUS" tail -n 1 --json logs/deep
json '[e["topic"] for e in o] == ["logs/deep/b"]'

"$WALRUS" tail -f -n 1 --format '%t:%s\n' logs/deep logsother >"$tmp/followed" 2>"$tmp/notes" &
follower=$!
shows() { until_true grep -qx "$1" "$tmp/followed" || fail "tail -f does not show $1"; }
shows logsother:other
seq 2 >"$tmp/two"
in_turn "$WALRUS" produce logs/deep/new "$tmp/two"
shows logs/deep/new:2
in_turn "$WALRUS" topic rename logs/deep/new logs/deep/old
echo again >"$tmp/again"
in_turn "$WALRUS" produce logs/deep/new "$tmp/again"
shows logs/deep/new:again
in_turn "$WALRUS" produce logs/deep/old "$tmp/again"
shows logs/deep/old:again
in_turn "$WALRUS" topic rm logsother
until_true grep -q "'logsother' was deleted" "$tmp/notes" || fail "no note of the deletion: $(cat "$tmp/notes")"
in_turn "$WALRUS" produce logs/deep/b "$tmp/two"
shows logs/deep/b:2
kill "$follower"
wait "$follower"
[ "$(xargs <"$tmp/followed")" = "logs/deep/b:b2 logsother:other logs/deep/new:1 logs/deep/new:2 \
logs/deep/new:again logs/deep/old:again logs/deep/b:1 logs/deep/b:2" ] ||
    fail "tail -f printed: $(cat "$tmp/followed")"

# ---- tail --since
echo old | expect 0 "$WALRUS" produce timed
since=@$(date +%s.%N)
seq 12 | expect 0 "$WALRUS" produce timed
prints "$(seq 12 | xargs)" tail --since "$since" timed
prints "11 12" tail --since "$since" -n 2 timed
prints "$(seq 12 | xargs)" tail -n 50 --since "$since" timed
for age in 1h -1h yesterday; do
    prints "old $(seq 12 | xargs)" tail --since "$age" timed
done
prints "" tail --since now timed
expect 64 "$WALRUS" tail --since stored timed
err_has "expected a time"

# ---- job ls -n counts over all partitions
for count in 0 1 2; do
    expect 0 "$WALRUS" job ls --json -n $count logs/p
    json "len(o) == $count"
done
expect 0 "$WALRUS" job ls --json -n 3 timed
json '[job["sequence"] for job in o] == [0, 1, 2]'
finish
