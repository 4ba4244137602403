#!/usr/bin/env bash
# Logs written by released versions (fixtures/) pass check, open with the same contents, and accept appends.
# WALRUS: the command.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

for archive in "$here"/fixtures/*.tar.gz; do
    name=$(basename "$archive" .tar.gz)
    rm -rf log
    tar -xzf "$archive"
    walrus -D log check >check.txt || fail "$name: check fails: $(cat check.txt)"
    "$here/fixtures/describe.sh" "$WALRUS" log >found.txt
    same "$name: contents (< expected, > found)" "${archive%.tar.gz}.txt" found.txt
    echo appended | walrus -D log produce jobs
    same "$name: append" <(echo appended) <(walrus -D log tail -n 1 jobs)
    walrus -D log check >check.txt || fail "$name: check fails after an append: $(cat check.txt)"
done

report
