# shellcheck shell=bash
# What the tests of walrus copy --files share. It follows tests/fs/lib.sh.
: "${WALRUS:?}"
setup
cd "$WORK" || exit 99
umask 022
chmod 755 .
unset WALRUS_DATA_DIR

hub() { "$WALRUS" -D hub "$@"; }
# ends CODE ARGUMENT...: runs the copy into the directory $into.
ends() {
    "$WALRUS" copy --files --to hub --into "$into" "${@:2}" >out 2>said
    local code=$?
    expect "copy ${*:2} into $into: $(<said)" "$1" $code
}
copy() { ends 0 "$@"; }
said() { grep -q "$1" said || fail "it did not say '$1': $(<said)"; }
has() { expect "$into/$1 on the hub" "$2" "$(hub cat "$into/$1" | xargs)"; }
lists() { expect "the topics of $into" "$1" "$(hub topic ls "$into" | sed "s|^$into/||" | xargs)"; }
begin() { into=$1; mkdir -p "$1"; }
