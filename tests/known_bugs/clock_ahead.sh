#!/bin/bash
# One line was logged while the clock was two hours ahead. A later line must be found by its real time.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../tools/lib.sh"

echo booting | expect 0 env DONT_FAKE_MONOTONIC=1 faketime -f +2h "$WALRUS" produce app
echo 'disk full' | expect 0 "$WALRUS" produce app
[ "$("$WALRUS" grep -c --since 10m --until now full app)" = 1 ] || fail "the later line has a time in the future"

finish
