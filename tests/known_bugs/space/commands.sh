#!/usr/bin/env bash
# What the commands say and do about damage and retention. The argument names the case.
# shellcheck disable=SC2317 # the cases are called by name
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../../tools/lib.sh"

plain_backup_after_a_repair() {
    local segments
    lines 2000 | expect 0 "$WALRUS" produce lost
    expect 0 "$WALRUS" compress
    segments=("$WALRUS_DATA_DIR"/segment-*) # the newest has the packs
    seq 10 | expect 0 "$WALRUS" produce kept
    rm "${segments[-1]}"
    expect 65 "$WALRUS" check
    expect 0 "$WALRUS" check --repair
    expect 0 "$WALRUS" check
    expect 0 "$WALRUS" backup --verify "$tmp/packed"
    [ "$failures" = 0 ] || exit 99
    "$WALRUS" backup --plain "$tmp/plain" || { fail "backup --plain refuses the repaired log"; return; }
    expect 0 "$WALRUS" -D "$tmp/plain" cat kept
    out_is <(seq 10)
}

compress_meets_damage() {
    local file offset
    # The damage must come while the block is plain.
    seq -f 'line %.0f of the access log' 10000 | WALRUS_COMPRESS_DELAY=1d expect 0 "$WALRUS" produce t
    IFS=: read -r file offset _ < <(cd "$WALRUS_DATA_DIR" && grep -aobH 'line 5000 of' segment-*)
    complement "$file" "$offset" 1
    "$WALRUS" compress >"$tmp/said" 2>&1
    expect 65 "$WALRUS" check
    [ "$failures" = 0 ] || exit 99
    grep -qi damage "$tmp/said" || fail "compress does not mention the damage: $(cat "$tmp/said")"
}

"$1" || fail "the case $1 has failed"
finish
