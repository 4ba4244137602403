#!/bin/bash
# A benchmark that lacks memory says so, whichever of its first allocations fails.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

# The payload never fits. Each table of the topics is larger than a step, so the tables fail in turn.
for ((kib = 16384; kib > 0; kib -= 512)); do
    # Stop one step above the limit at which the program no longer starts.
    prlimit --core=0 --data=$(((kib - 512) * 1024)) "$WALRUS" bench writes --help >/dev/null 2>&1 || break
    expect 69 env MALLOC_PERTURB_=85 prlimit --core=0 --data=$((kib * 1024)) \
        "$WALRUS" bench writes --topics 100000 --threads 2 --max-size 64M --dir "$tmp"
    grep -q 'out of memory' "$tmp/err" || fail "with $kib KiB: $(cat "$tmp/err")"
done
[ "$kib" -lt 16384 ] || fail "the program does not start with $kib KiB"

finish
