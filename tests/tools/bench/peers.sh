#!/bin/bash
# `walrus bench peers` against peers that only pretend (fake-peers/), so that what goes over the wire is tested where none is
# installed. With --real: against those that are installed.
. "$(dirname "$0")/../lib.sh"
mkdir "$tmp/bench"
few=(--threads 1,2 --runs 1 --entries 300 --batch 20 --duration 20s --dir "$tmp/bench")

sides() {
    jq -r '"\(.scenario), \(.threads), \(.sync): \(.side)"' "$tmp/out"
}
left_over() {
    [ -z "$(ls -A "$tmp/bench")" ] || fail "bench peers left $(ls "$tmp/bench")"
}

if [ "${1-}" = --real ]; then
    real=()
    command -v redis-server >/dev/null && real+=(redis)
    { command -v nats-server || [ -x /usr/sbin/nats-server ]; } >/dev/null && real+=(nats)
    ls /usr/lib/*/librocksdb.so.7.8 >/dev/null 2>&1 && real+=(rocksdb)
    [ ${#real[@]} -gt 0 ] || { echo "skipped: none of the peers is installed (tools/install-packages peers)" >&2; exit 77; }
    [ ${#real[@]} = 3 ] || echo "skipped: all peers but ${real[*]} (tools/install-packages peers)" >&2
    for peer in "${real[@]}"; do
        expect 0 "$WALRUS" bench peers "${few[@]}" --peer "$peer" --json
        json 'all(row["entries_per_second"] > 0 and row["max_ns"] > 0 for row in o)'
        json 'len([row for row in o if "ratio" in row]) >= 4'
        expect 0 env -C "$tmp" "$WALRUS" bench peers "${few[@]}" -t 1 --fsync none --peer "$peer" --dir bench
    done
    left_over
    finish
fi

fakes=$(cd "$(dirname "$0")/fake-peers" && pwd)
ln -s "${FAKE_ROCKSDB:?the module that pretends to be RocksDB}" "$tmp/librocksdb.so.7.8"
export LD_LIBRARY_PATH=$tmp FAKE_PEER_LOG=$tmp/log-of-fakes
path=$fakes:$PATH

# ---- each takes part in every scenario, with the durability that is asked for
expect 0 env PATH="$path" "$WALRUS" bench peers "${few[@]}" --csv "$tmp/csv" --json
sides >"$tmp/sides"
for threads in 1 2; do
    for sync in none each; do
        nats=()
        [ $sync = each ] || nats=("NATS JetStream" "NATS JetStream, a window")
        always=everysec suffix=
        [ $sync = none ] || { always=always suffix=", sync"; }
        printf "peers, one at a time, $threads, $sync: %s\n" "walrus append" "RocksDB put$suffix" "Redis XADD, $always" "${nats[@]:0:1}"
        printf "peers, 20 at a time, $threads, $sync: %s\n" "walrus append_batch" "RocksDB WriteBatch$suffix" \
            "Redis XADD, pipelined, $always" "${nats[@]:1:1}"
    done
done | grep -v ': $' | diff - "$tmp/sides" >&2 || fail "the sides are others"
json 'all(row["entries_per_second"] > 0 for row in o) and all(row["side"].startswith("walrus") != ("ratio" in row) for row in o)'
[ "$(grep -c '^#summary,peers' "$tmp/csv")" = 28 ] || fail "--csv: $(grep -c '^#summary' "$tmp/csv") summaries"
sort "$tmp/log-of-fakes" | uniq -c | sed 's/^ *//' | diff - <(printf '%s\n' "4 redis always yes" "4 redis everysec yes" \
    "4 rocksdb no sync" "4 rocksdb sync") >&2 || fail "the peers were told another durability"
left_over

# ---- what goes wrong in a peer is said, and nothing is left behind
few[1]=1
long=$tmp/$(printf '%0120d' 0)
mkdir "$long"
expect 0 env -C "$long" -u TMPDIR PATH="$path" "$WALRUS" bench peers -t 1 --runs 1 --entries 20 --fsync none
expect 0 env PATH="$path" "$WALRUS" bench peers "${few[@]}" --fsync none --peer redis --dir "$long"
for peer in rocksdb redis nats; do
    expect 74 env PATH="$path" FAKE_PEER=refuse "$WALRUS" bench peers "${few[@]}" --peer $peer --fsync none
    err_has "not today"
    expect 65 env PATH="$path" FAKE_PEER=lose "$WALRUS" bench peers "${few[@]}" --peer $peer --fsync none
    err_has "acknowledged 300 entries but holds 297"
    code=69
    [ $peer != rocksdb ] || code=74
    expect $code env PATH="$path" FAKE_PEER=ends "$WALRUS" bench peers "${few[@]}" --peer $peer --fsync none
    left_over
done

# ---- what is missing is named, with its package; what is there goes on without it
mkdir "$tmp/empty"
expect 69 env PATH="$tmp/empty" "$WALRUS" bench peers "${few[@]}" --peer redis
err_has "redis is not installed (apt-get install redis-server)"
err_has "nothing to measure against"
expect 0 env PATH="$tmp/empty" "$WALRUS" bench peers "${few[@]}" --peer redis,rocksdb --fsync each --json
err_has "redis is not installed"
json 'len(o) == 4'
expect 0 env PATH="$path" "$WALRUS" bench peers "${few[@]}" --peer nats --fsync each --json
err_has "none of the peers syncs"
[ ! -s "$tmp/out" ] || fail "a row with nothing beside it"
expect 64 "$WALRUS" bench peers --peer mongodb
expect 64 "$WALRUS" bench peers --threads 1,,2
left_over
finish
