#!/usr/bin/env bash
# As test_format.sh, for logs with damage and after `walrus check --repair`: entries that are on record as gone, and
# pieces of a block that stand in the wrong place of it.
# WALRUS: the command.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

# The damage is planted in plain blocks. test_packs.sh has packs.
# A batch of less than 1 KiB has a record for each line. test_runs.sh has runs.
for first in $(seq 1 25 200); do
    seq -f 'a line of some length, number %.0f' "$first" $((first + 24)) | plain_log whole produce a
done
for number in 1 2 3 4; do printf 'a\tpart %s\nb\tone %s\nb\ttwo\n' "$number" "$number" | walrus -D whole batch; done
seq 100 | walrus -D whole produce b
walrus -D whole consume a -n 20 >/dev/null
compare whole whole a b
clean whole

# repaired NAME: both agree before the repair and after it, and nothing is damaged any more
repaired() {
    local name=$1
    compare "$name" planted a b
    walrus -D planted check --repair >repair.txt || fail "$name: the repair fails: $(cat repair.txt)"
    walrus -D planted check >/dev/null || fail "$name: still damaged after the repair"
    compare "$name, repaired" planted a b
    checks=$((checks + 1))
    ! grep '^\["damaged"' findings.reader || fail "$name: the reader finds damage after the repair"
}

# --- entries: the first, one in the middle, several, a mark
for row in 'a 0' 'a 57' 'a 199' 'b 3'; do
    read -r topic sequence <<<"$row"
    plant whole
    read -r file offset bytes < <(place planted ".kind == \"entry\" and .topic == \"$topic\" and .sequence == $sequence")
    flip "planted/$file" $((offset + 33))
    repaired "entry $sequence of $topic"
    found gone "$file" "$offset"
done
plant whole
read -r file offset bytes < <(place planted '.kind == "entry" and .topic == "a" and .sequence == 30')
zero "planted/$file" "$offset" 1000
repaired "several entries"
found gone "$file" "$offset"
read -r file offset bytes < <(place planted '.kind == "entry" and .topic == "a" and .sequence == 20')
flip "planted/$file" "$((offset + 40))"
repaired "others beside them"
plant whole
read -r file offset bytes < <(place planted '.kind == "mark" and .topic == "b" and .sequence == 4')
flip "planted/$file" $((offset + 33))
repaired "a mark"

# --- sectors of a block in the wrong place of it: each record in them holds
piece() { dd if="planted/$1" of="planted/$1" bs=512 skip="$2" seek="$3" count=1 conv=notrunc status=none; }
read -r file offset bytes < <(place whole '.kind == "entry" and .topic == "a" and .sequence == 60')
sector=$((offset / 512))
for to in 3 8 -3 -6; do
    plant whole
    piece "$file" "$sector" $((sector + to))
    repaired "a sector also $to sectors on"
    # Nothing but what stood there is lost.
    gone=$(jq -s '[.[] | select(.kind == "entry" and .topic == "a")] | 204 - length' read.json)
    checks=$((checks + 1))
    [[ $gone -ge 5 && $gone -le 10 ]] || fail "a sector $to sectors on takes $gone entries"
done

report
