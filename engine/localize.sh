#!/bin/sh
# Makes the static library that is installed: one object in which only the API's names are global, so that a program may
# have functions called crc32c or topic_append of its own. The object includes what it needs of libzstd.a, which is
# in ZSTD_DIR or on the linker's path. Those names are local too, so a program may use another version of zstd. A ZSTD_DIR
# of "-" leaves zstd out.
#
#   localize.sh OUTPUT INPUT.a ZSTD_DIR AR OBJCOPY COMPILER [ARGUMENT]...
set -eu
output=$1 input=$2 zstd_dir=$3 ar=$4 objcopy=$5
shift 5
[ "$zstd_dir" != - ] || zstd_dir=

object=$(dirname "$output")/walrus.o
trap 'rm -f "$object"' EXIT
"$@" -r -nostdlib -o "$object" -Wl,--whole-archive "$input" -Wl,--no-whole-archive \
    ${zstd_dir:+"-L$zstd_dir" -l:libzstd.a}
"$objcopy" --localize-hidden --wildcard --keep-global-symbol='walrus_*' "$object"
rm -f "$output"
"$ar" rcsD "$output" "$object"
