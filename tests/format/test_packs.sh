#!/usr/bin/env bash
# As test_gone.sh, for logs with packs: sound ones, twins, and damage before and after `walrus check --repair`.
# WALRUS: the command. PACKED_LOG: the program that makes the logs.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

"$PACKED_LOG" plain append
cp -r plain whole
"$PACKED_LOG" whole pack
compare whole whole a
clean whole

read -r file pack bytes < <(place whole '.kind == "block" and .block == 1')
read -r _ frame _ < <(place whole '.kind == "entry" and .block == 1')
read -r _ last_frame _ < <(place whole '.kind == "entry" and .sequence == 149')

# repaired NAME: both agree before the repair and after it, and nothing is damaged any more
repaired() {
    compare "$1" planted a
    checks=$((checks + 2))
    grep -q '^\["damaged"' findings.reader || fail "$1: the reader finds no damage"
    walrus -D planted check --repair >repair.txt || fail "$1: the repair fails: $(cat repair.txt)"
    compare "$1, repaired" planted a
    ! grep '^\["damaged"' findings.reader || fail "$1: the reader finds damage after the repair"
}

# One pack loses its header, its index and a bit, and the last one its frame.
plant whole
zero "planted/$file" "$pack" $((frame - pack))
flip "planted/$file" $((frame + 70))
zero "planted/$file" "$last_frame" 20
repaired "a header, a bit and the last frame"
found gone "$file" "$last_frame"

# Both indexes: one is before the frame, and the other before the copy of the header and the footer.
plant whole
flip "planted/$file" $((frame - 1))
flip "planted/$file" $((pack + bytes - 8 - 136 - 1))
flip "planted/$file" $((pack + bytes - 1))
repaired "both indexes and the footer"
found gone "$file" "$frame"

# A crash has left the plain blocks too.
plant plain
cp "whole/$file" planted
zero "planted/$file" "$frame" 20
compare twins planted a
found superseded "$file" "$pack"

report
