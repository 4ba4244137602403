#!/bin/bash
# A write to a unique topic is safe to repeat, by every way in.
# shellcheck source=tests/fs/lib.sh
. "$(dirname "$0")/../../fs/lib.sh"
: "${WALRUS:=walrus}"
setup
cd "$WORK" || exit 99
export WALRUS_DATA_DIR=$DATA
start -o retention=all,transport=plain

w() { "$WALRUS" "$@"; }
said() { expect "'$1' in: $(cat said)" 1 "$(grep -c -m 1 -F -- "$1" said)"; }
fresh() { w topic create --unique 1h "$@" || fail "create $*"; }
seq -f 'charge-%04.0f 1250' 1000 >all

# ---- the half line of a dead writer, through produce ----
fresh piped
head -c 8192 all | w produce piped 2>said
expect "whole buffers that end within a line" 65 $?
said "seems to have died"
w produce piped <all 2>/dev/null
expect "after the repeat" "" "$(w cat piped | diff - all)"

fresh complete
printf x | w produce complete 2>said
expect "a single line" "0 " "$? $(cat said)"
printf 'y\nz' | w produce complete 2>said
expect "several lines" 0 $?
said "topic config complete unfinished=drop"
expect "last lines without an end" "x y z" "$(w cat complete | xargs)"
head -c 8192 all >part
w produce complete part
expect "a file is complete" "$(tail -n 1 part)" "$(w cat complete | tail -n 1)"
head -c 8192 all | w produce plain
expect "a topic that is not unique" "0 $(tail -n 1 part)" "$? $(w cat plain | tail -n 1)"

stop
finish
