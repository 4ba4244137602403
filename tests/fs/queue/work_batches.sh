#!/bin/bash
# Runs work_batches.py on a mount that survives crashes. The arguments choose its cases.
# shellcheck source=tests/fs/waits.sh
. "$(dirname "$0")/../waits.sh"
: "${WALRUS:?}"
setup
start -o retention=all
(cd "$MNT" && KEEPER=$DAEMON WALRUS_DATA_DIR=$DATA python3 -B "$FS_TESTS/queue/work_batches.py" "$@") || fail work_batches.py
finish
