#!/usr/bin/env bash
# The reader and the command agree on a log with unlinked, restored and renamed topics.
# WALRUS: the command. UNLINKED_LOG: the program built from unlinked_log.c.
set -euo pipefail

# shellcheck source=tests/format/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

printf 'a\tone\nb\ttwo\nc\tthree\n' | walrus -D whole batch
seq 300 | walrus -D whole produce b
walrus -D whole consume b -n 20 >/dev/null
# Version 0.2.0 reports a record type above 17 as damage, so undo settings alone must not need one.
"$UNLINKED_LOG" whole
same "undo settings in a known record" <(echo "log changed: undo 86400000 ms, 1073741824 bytes") \
    <(walrus -D whole dump --json | jq -r '.note // empty | select(test("undo"))')
"$UNLINKED_LOG" whole a b=with/a/longer/name
seq 300 | walrus -D whole produce with/a/longer/name
echo successor | walrus -D whole produce a
compare whole whole a c with/a/longer/name
clean whole
same "unlinked topics" <(echo '["a",1]') <(jq -c 'select(.kind == "unlinked") | [.name, .entries]' read.json)
same "undo settings" <(echo '[86400000,1073741824]') <(jq -c 'select(.kind == "log") | .undo' read.json)
same "dump" <(printf 'topic %s\n' unlinked unlinked restored) \
    <(walrus -D whole dump | grep -o 'topic \(unlinked\|restored\)')

plant whole
compare "without the mark" planted a c with/a/longer/name
clean "without the mark"

# Two topics exchange their names. Their blocks keep the old ones.
seq 300 | walrus -D renamed produce a
echo other | walrus -D renamed produce b
"$UNLINKED_LOG" renamed a:in/between b:a in/between:b
compare renamed renamed a b
clean renamed
same "former names, of which a plain rename leaves none" /dev/null <(jq -r 'select(.kind == "turn") | .name' read.json)
same "renamed topics" <(printf '%s\n' '["a",1]' '["b",300]') \
    <(jq -c 'select(.kind == "topic") | [.name, .entries]' read.json | sort)

"$UNLINKED_LOG" renamed b:a
compare replaced renamed a
clean renamed
same "a replaced topic" <(printf '%s\n' '["topic","a",300]' '["unlinked","a",1]') \
    <(jq -c 'select(.kind == "topic" or .kind == "unlinked") | [.kind, .name, .entries]' read.json | sort)

"$UNLINKED_LOG" renamed a:a.1
compare rotated renamed a.1
same "the former name of a rotated topic" <(echo a) <(jq -r 'select(.kind == "turn") | .name' read.json)

report
