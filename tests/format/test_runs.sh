#!/usr/bin/env bash
# As test_gone.sh, for runs of lines: whole, trimmed in the middle, damaged, repaired, torn and packed.
# WALRUS: the command.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

{ seq -f '%30.0f' 200; echo; echo; seq -f '%1500.0f' 1; seq -f '%30.0f' 100; } >lines
plain_log whole produce t <lines
echo single | walrus -D whole produce t
walrus -D whole produce t <lines
compare whole whole t
clean whole
entry() { place whole ".kind == \"entry\" and .sequence == $1"; }
checks=$((checks + 1))
[[ $(entry 40) == "$(entry 60)" ]] || fail "the lines share no record"

# The output of a pipe shares its batch with the pipe's record.
cp -r whole piped
walrus -D piped pipe t out -- cat
compare whole piped out
same "the output of the pipe" stream.reader <(cat lines; echo single; cat lines)
checks=$((checks + 1))
[[ $(walrus -D piped dump --json --topic out | jq 'select(.kind == "entry") | .file_offset' | uniq | wc -l) -lt 30 ]] ||
    fail "the output of the pipe is not in runs"

cp -r whole packed
walrus -D packed compress --on >/dev/null
walrus -D packed compress >/dev/null
compare whole packed t
clean packed
checks=$((checks + 1))
walrus -D packed dump | grep 'pack of' >/dev/null || fail "nothing was packed"

walrus -D whole trim t 50 >/dev/null
compare trimmed whole t
but_trimmed trimmed

# The run in which the topic begins, and a later one; the header and the payload.
for line in 50 150; do
    for byte in 8 100; do
        read -r file offset _ < <(entry $line)
        plant whole
        flip "planted/$file" $((offset + byte))
        compare "byte $byte of the run of $line" planted t
        found damaged "$file" "$offset"
        walrus -D planted check --repair >repair.txt || fail "the repair fails: $(cat repair.txt)"
        compare "byte $byte of the run of $line, repaired" planted t
        found gone "$file" "$offset"
    done
done

# A sector with the end of one run and the start of the next is also in a wrong place.
read -r file offset _ < <(entry 100)
for to in 3 -2; do
    plant whole
    dd if="whole/$file" of="planted/$file" bs=512 skip=$((offset / 512)) seek=$((offset / 512 + to)) count=1 conv=notrunc status=none
    compare "a sector also $to sectors on" planted t
done

# A crash took the last run of a batch, and its marks.
read -r file offset bytes < <(entry 606)
plant whole
zero "planted/$file" $((offset + 64)) $((bytes + 100))
compare "a torn run" planted t
checks=$((checks + 1))
grep -qx '\["t",2,304\]' topics.reader || fail "the batch is not dropped whole: $(cat topics.reader)"

report
