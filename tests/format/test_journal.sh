#!/usr/bin/env bash
# A log whose last entries a power cut left in the journal only: reader.py, written from docs/internals/format.md alone, and the walrus
# command both find them there, and neither changes anything by looking.
# WALRUS: the command. JOURNALED_LOG: the program that makes such a log.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

"$JOURNALED_LOG" cut
[[ -s cut/journal ]] || fail "there is no journal"
sha256sum cut/[!l]* >before
compare cut cut one/0 one/1 one/2 one/3 one/4
clean cut
sha256sum cut/[!l]* >after
same "looking changes nothing" before after
counts=$(jq -c 'select(.kind == "topic") | .entries' read.json | sort -u)
[[ $counts == 40 ]] || fail "entries in each topic: $counts"

# Without the journal they are not there: it is what the test is about. Both tell that it is missing, until a repair.
cp -r cut without
rm without/journal
compare without without
found damaged journal 0
counts=$(jq -c 'select(.kind == "topic") | .entries' read.json | sort -u)
[[ $counts != 40 ]] || fail "all entries are there without the journal"
walrus -D without check --repair >repaired || true
grep -q 'journal.*missing' repaired || { fail "a repair keeps quiet of the missing journal"; cat repaired; }
compare mended without
clean mended

# Opened for writing, all is in its place, and the journal is empty.
cp -r cut opened
walrus -D opened topic purge --all >/dev/null
[[ -e opened/journal && ! -s opened/journal ]] || fail "the journal is not empty after an open"
compare opened opened one/0 one/4
clean opened

# A damaged frame, with others behind it.
cp -r cut planted
zero planted/journal $((8192 + 40)) 20
compare damaged planted
found damaged journal 8192
# A repair tells of it, since what it held may be the end of a topic.
walrus -D planted check --repair >repaired || true
grep -q 'journal.*damaged at 8192.*kept as journal.damaged' repaired || { fail "a repair keeps quiet"; cat repaired; }
[[ -s planted/journal.damaged && ! -s planted/journal ]] || fail "the damaged journal is not kept"

# A damaged header: the frames prove themselves. Nothing is lost.
plant cut
zero planted/journal 0 512
compare headless planted one/0 one/4
found damaged journal 0
counts=$(jq -c 'select(.kind == "topic") | .entries' read.json | sort -u)
[[ $counts == 40 ]] || fail "entries in each topic without the header: $counts"

# Cut off.
plant cut
truncate -s 20480 planted/journal
compare short planted one/0 one/4
found damaged journal 20480

report
