#!/bin/bash
# Through the control socket, a reader gets whole lines while another command writes. What a pipeline has consumed
# arrives, although the pipeline is interrupted.
# shellcheck disable=SC2119,SC2153,SC2317 # lib.sh sets WALRUS and calls functions by name
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../lib.sh"
setup
start
export WALRUS_DATA_DIR=$DATA

has_begun() { [ -n "$("$WALRUS" cat -n 1 taken)" ]; }
has_arrived() { [ "$("$WALRUS" cursor get growing)" = "$("$WALRUS" cat taken | wc -l)" ]; }

: >"$WORK/cut"
seq -f 'line %.0f end' 1000000 | "$WALRUS" produce growing &
producer=$!
eventually "$WALRUS" topic info growing
while kill -0 "$producer" 2>/dev/null; do
    "$WALRUS" cat growing | grep -vE '^line [0-9]+ end$' >>"$WORK/cut"
done
expect "lines that cat cut in two" "" "$(head -n 3 "$WORK/cut")"

env --default-signal=INT setsid bash -c "'$WALRUS' consume growing | '$WALRUS' produce taken" 2>/dev/null &
pipeline=$!
eventually has_begun
kill -INT -- "-$pipeline" 2>/dev/null
wait "$pipeline"
holds_in_time has_arrived || fail "taken $("$WALRUS" cursor get growing), arrived $("$WALRUS" cat taken | wc -l)"
finish
