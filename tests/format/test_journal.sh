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

# change_range FRAME FIELD VALUE: sets the offset or the length of the first range in the frame at that place, and
# gives the frame a valid checksum.
change_range() {
    PYTHONPATH=$work/.reader python3 -c 'import struct, sys
from checksum import crc
place, field, value = int(sys.argv[1]), sys.argv[2], int(sys.argv[3]) % 2**64
with open("planted/journal", "r+b") as file:
    data = bytearray(file.read())
    form, at = {"offset": ("<Q", 32), "length": ("<I", 40)}[field]
    struct.pack_into(form, data, place + at, value)
    end = place + struct.unpack_from("<I", data, place + 4)[0]
    struct.pack_into("<I", data, place, crc(data[24:40], data[place + 4:end]))
    file.seek(0)
    file.write(data)' "$@"
}

# A range where no record can be: in the header, beyond the file, or beyond any file. The other ranges count.
segment=segment-0000000000000001
size=$(stat -c %s "cut/$segment")
for offset in 4088 $((size - 8)) $((1 << 40)) -8; do
    plant cut
    change_range 8192 offset "$offset"
    compare "offset $offset" planted one/0 one/4
    found damaged journal 8192
    walrus -D planted check --repair >repaired || true
    [[ -s planted/journal.damaged ]] || fail "offset $offset: the damaged journal is not kept"
    [[ $(stat -c %s "planted/$segment") == "$size" ]] || fail "offset $offset: the repair extends the segment file"
done

# A range that is longer than its frame takes the rest of that frame with it.
plant cut
change_range 8192 length 100000
compare "long range" planted one/0 one/4
found damaged journal 8192

# A journal has one finding, however many faults it has.
plant cut
zero planted/journal $((8192 + 40)) 20
change_range 4096 offset $((1 << 40))
change_range 16384 offset 0
change_range 20480 offset 0
compare "several faults" planted one/0 one/4
found damaged journal 16384

# Rounds: the last three jobs, their results and their acknowledgements are in the journal only.
"$JOURNALED_LOG" killed rounds
cp killed/journal rounds
sha256sum rounds/[!l]* >before
compare rounds rounds one/0 one/1
clean rounds
sha256sum rounds/[!l]* >after
same "looking at rounds changes nothing" before after
counts=$(jq -c 'select(.kind == "topic") | .entries' read.json | sort -u | xargs)
[[ $counts == "0 40" ]] || fail "entries after rounds: $counts"
for how in "topic purge --all" "check --repair"; do
    plant rounds
    # shellcheck disable=SC2086 # the words of a command
    walrus -D planted $how >/dev/null
    [[ ! -s planted/journal ]] || fail "the journal is not empty after $how"
    [[ $(walrus -D planted cat one/1 | wc -l) == 40 ]] || fail "results are lost after $how"
    [[ -z $(walrus -D planted consume one/0) ]] || fail "jobs come back after $how"
done

# Version 0.2.5 refuses a journal with bit 6, so only one with rounds has it.
features() { od -An -tu4 -j 16 -N 4 "$1/journal" | xargs; }
[[ $(features cut) == 3 && $(features rounds) == 67 ]] || fail "features: $(features cut), $(features rounds)"

# One wrong bit in the last frame is corrected.
plant rounds
last=$(python3 -c 'print((len(open("planted/journal", "rb").read().rstrip(b"\0")) - 1) // 4096 * 4096)')
flip planted/journal $((last + 60))
[[ $(walrus -D planted cat one/1 2>/dev/null | wc -l) == 40 ]] || fail "a wrong bit costs a round"

report
