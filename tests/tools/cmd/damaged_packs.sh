#!/usr/bin/env bash
# What `walrus compress` says about damage, and that `backup` copies whatever a repair leaves of lost packs.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

export WALRUS_COMPRESS_DELAY=1d WALRUS_RETENTION=all

new_log() {
    rm -rf "$WALRUS_DATA_DIR" "$tmp/copy"
}

# append FIRST LAST: adds these numbered lines to the topic t.
append() {
    seq -f 'line %.0f of the access log' "$1" "$2" | expect 0 "$WALRUS" produce t
}

# damage NUMBER: changes a byte of that line, which must be in a plain block.
damage() {
    local file offset
    IFS=: read -r file offset _ < <(cd "$WALRUS_DATA_DIR" && grep -aobH "line $1 of" segment-*)
    complement "$file" "$offset" 1
}

compress_says() {
    "$WALRUS" compress >"$tmp/said" 2>&1 || fail "compress has failed: $(cat "$tmp/said")"
    grep -q "$1" "$tmp/said"
}

# The first line is met by the sample that judges a large block.
for number in 1 5000 20000; do
    new_log
    append 1 20000
    damage "$number"
    compress_says "'t' is damaged" || fail "compress is silent about line $number: $(cat "$tmp/said")"
    ! grep -q 'small topics' "$tmp/said" || fail "compress blames small topics for line $number"
    expect 65 "$WALRUS" check
done

new_log
append 1 20000
damage 5000
expect 0 "$WALRUS" check --repair
! compress_says damaged || fail "compress reports damage that was repaired"

# Removes the file of the packs, which has this flag in its header.
lose_packs() {
    local file
    for file in "$WALRUS_DATA_DIR"/segment-*; do
        (($(od -An -tu1 -j16 -N1 "$file") & 32)) && rm "$file"
    done
    expect 65 "$WALRUS" check
    expect 0 "$WALRUS" check --repair
}

# The copy has the same entries, and gives the next one the same number.
check_backup() {
    local log
    expect 0 "$WALRUS" backup "$tmp/copy"
    expect 0 "$WALRUS" -D "$tmp/copy" check
    for log in "$WALRUS_DATA_DIR" "$tmp/copy"; do
        echo next | expect 0 "$WALRUS" -D "$log" produce t
        "$WALRUS" -D "$log" cat --json t 2>/dev/null | sed 's/"time[a-z_]*":[^,}]*//g' >"$log.entries"
    done
    grep -q '"sequence"' "$tmp/copy.entries" || fail "$1: the copy has no entries"
    cmp -s "$WALRUS_DATA_DIR.entries" "$tmp/copy.entries" || fail "$1: the copy differs"
}

for shape in all all_then_more all_then_trimmed trimmed_then_all first; do
    new_log
    append 1 3000
    expect 0 "$WALRUS" compress
    [ "$shape" != trimmed_then_all ] || expect 0 "$WALRUS" trim t 1000
    [ "$shape" != first ] || append 3001 3010
    lose_packs
    [ "$shape" != all_then_more ] || append 3001 3010
    [ "$shape" != all_then_trimmed ] || expect 0 "$WALRUS" trim t end
    check_backup "$shape"
done
finish
