#!/bin/bash
# `walrus bench peers` against the real Redis, NATS and RocksDB. PEER_FAULT makes one of them refuse writes, report another
# count than it acknowledged, or fail to start.
. "$(dirname "$0")/../lib.sh"
mkdir "$tmp/bench"
few=(--threads 1,2 --runs 1 --entries 300 --batch 20 --duration 20s --dir "$tmp/bench")

sides() {
    jq -r '"\(.scenario), \(.threads), \(.sync): \(.side)"' "$tmp/out"
}
left_over() {
    [ -z "$(ls -A "$tmp/bench")" ] || fail "bench peers left $(ls "$tmp/bench")"
}

if ! REAL_REDIS=$(command -v redis-server) || ! REAL_NATS=$(PATH=$PATH:/usr/sbin command -v nats-server) ||
    [ -z "${ROCKSDB_FAULTS-}" ]; then
    echo "skipped: a peer was not installed when the build was configured (tools/install-packages peers)" >&2
    exit 77
fi

mkdir "$tmp/bin"
cat >"$tmp/bin/redis-server" <<'END'
#!/bin/bash
case ${PEER_FAULT-} in
refuse) set -- "$@" --maxmemory 1 ;;
lose) set -- "$@" --rename-command XLEN OLD_XLEN --rename-command EXISTS XLEN ;;
exit) set -- "$@" --no-such-option ;;
esac
[[ $* =~ --appendfsync\ ([a-z]+) ]] && sync=${BASH_REMATCH[1]}
[[ $* =~ --appendonly\ ([a-z]+) ]] && echo "redis $sync ${BASH_REMATCH[1]}" >>"$PEER_LOG"
exec "$REAL_REDIS" "$@"
END
cat >"$tmp/bin/nats-server" <<'END'
#!/bin/bash
case ${PEER_FAULT-} in
refuse) setting='jetstream { max_file_store: 1KB }' ;;
lose) setting='mappings { "$JS.API.STREAM.INFO.topic-0": "$JS.API.INFO" }' ;;
exit) setting='no_such_option: 1' ;;
esac
printf '%s\n' 'ping_interval: "1ms"' 'ping_max: 1000000' "${setting-}" >"$0.conf"
exec "$REAL_NATS" "$@" -c "$0.conf"
END
chmod +x "$tmp"/bin/*
export REAL_REDIS REAL_NATS LD_PRELOAD=$ROCKSDB_FAULTS PEER_LOG=$tmp/durability
path=$tmp/bin:$PATH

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
json 'all(row["entries_per_second"] > 0 and row["max_ns"] > 0 for row in o)'
json 'all(row["side"].startswith("walrus") != ("ratio" in row) for row in o)'
[ "$(grep -c '^#summary,peers' "$tmp/csv")" = 28 ] || fail "--csv: $(grep -c '^#summary' "$tmp/csv") summaries"
sort "$tmp/durability" | uniq -c | sed 's/^ *//' | diff - <(printf '%s\n' "4 redis always yes" "4 redis everysec yes" \
    "4 rocksdb no sync" "4 rocksdb sync") >&2 || fail "the peers were told another durability"
left_over

# ---- what goes wrong in a peer is said, and nothing is left behind
few[1]=1
long=$tmp/$(printf '%0120d' 0)
mkdir "$long"
expect 0 env -C "$long" -u TMPDIR PATH="$path" "$WALRUS" bench peers -t 1 --runs 1 --entries 20 --fsync none
expect 0 env PATH="$path" "$WALRUS" bench peers "${few[@]}" --fsync none --peer redis --dir "$long"
declare -A refusal=([rocksdb]="not today" [redis]="OOM command not allowed" [nats]="insufficient resources")
declare -A held=([rocksdb]=297 [redis]=1 [nats]=0)
for peer in rocksdb redis nats; do
    expect 0 env -C "$tmp" "$WALRUS" bench peers "${few[@]}" --fsync none --peer $peer --dir bench
    expect 74 env PATH="$path" PEER_FAULT=refuse "$WALRUS" bench peers "${few[@]}" --peer $peer --fsync none
    err_has "${refusal[$peer]}"
    expect 65 env PATH="$path" PEER_FAULT=lose "$WALRUS" bench peers "${few[@]}" --peer $peer --fsync none
    err_has "acknowledged 300 entries but holds ${held[$peer]}"
    code=69
    [ $peer != rocksdb ] || code=74
    expect $code env PATH="$path" PEER_FAULT=exit "$WALRUS" bench peers "${few[@]}" --peer $peer --fsync none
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
