#!/bin/sh
# Makes the static library that is installed: one object in which only the API's names are global, so that a program may
# have functions called crc32c or topic_append of its own. The object includes what it needs of ZSTD.a, unless that is "-".
# Those names are local too, so a program may use another version of zstd.
#
#   localize.sh OUTPUT INPUT.a ZSTD.a AR OBJCOPY COMPILER [ARGUMENT]...
set -eu
output=$1 input=$2 zstd=$3 ar=$4 objcopy=$5
shift 5
[ "$zstd" != - ] || zstd=

object=$(dirname "$output")/walrus.o
trap 'rm -f "$object"' EXIT
"$@" -r -nostdlib -o "$object" -Wl,--whole-archive "$input" -Wl,--no-whole-archive ${zstd:+"$zstd"}
"$objcopy" --wildcard --keep-global-symbol='walrus_*' "$object"
rm -f "$output"
"$ar" rcsD "$output" "$object"
