#!/usr/bin/env bash
# The reader and the command agree on keys, headers and producers' times, also around damage.
# WALRUS: the command.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

features() { od -An -tu4 -j 16 -N 4 "$1/catalog" | xargs; }
compare_metadata() {
    compare "$1" "$2" a b dead
    for topic in a b dead; do
        walrus -D copy cat --skip-damage --json $topic 2>/dev/null | jq -c '
            def bytes($text; $encoded): $encoded // ($text | if . then @base64 else . end);
            [bytes(.key; .key_base64), (.headers // [] | map([bytes(.key; .key_base64), bytes(.value; .value_base64)])),
             .producer_time_ns, .null // false]' >metadata.command
        jq -c --arg topic $topic 'select(.kind == "entry" and .topic == $topic) |
            [.key, .headers // [], .producer_time_ns, .null // false]' read.json >metadata.reader
        same "$1: metadata of $topic" metadata.command metadata.reader
    done
}

seq 5 | plain_log whole produce a # packs would add a feature, and the damage is planted in plain blocks
same "features without metadata" <(echo 3) <(features whole)
printf 'k1:one\n:two\nthree\n\377:\n' | walrus -D whole produce --key-separator : --header h=1 --header h= \
    --producer-time @1769860800.5 --empty-as-null a
same "features with metadata" <(echo 11) <(features whole)
seq 30 | walrus -D whole produce --each --entry-key "$(printf '%2045s' key)" a
printf '@header\tnothing\na\tx\nb\ty\n@key =2\n\n\0\n@null\nb\t\n' | walrus -D whole batch
walrus -D whole consume -n 1 --exec false --dead-letter dead b 2>/dev/null
walrus -D whole group create in-turn formerly --ordered
walrus -D whole group config formerly --unordered
walrus -D whole group create shipper --reader
walrus -D whole group create pipe:a:b copy:hub
walrus -D whole group config copy:hub --worker
compare_metadata whole whole
same "ordered groups" <(echo in-turn) <(jq -r 'select(.ordered) | .group' read.json)
same "readers" <(printf '%s\n' shipper pipe:a:b) <(jq -r 'select(.reader) | .group' read.json)
clean whole
same "entries with a key" <(echo 34) <(jq -s 'map(select(.kind == "entry" and .key)) | length' read.json)

read -r file at _ < <(place whole '.kind == "entry" and .topic == "a" and .sequence == 33')
for damage in "header 12" "metadata 1000"; do
    plant whole
    flip "planted/$file" $((at + ${damage#* }))
    compare_metadata "damaged ${damage% *}" planted
    found damaged "$file" "$at"
    same "entries around the damaged ${damage% *}" <(echo 39) <(wc -l < <(walrus -D copy cat --skip-damage a 2>/dev/null))
done

report
