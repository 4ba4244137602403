#!/bin/bash
# A daemon that somebody has taken over writes nowhere but into the log's directory.
. "$(dirname "$0")/../lib.sh"
setup
: "${ESCAPE_LIBRARY:?}"
mkdir "$WORK/elsewhere"
chmod 755 "$WORK"
export ESCAPE_TO=$WORK/elsewhere

# tried [COMMAND...] -- OPTION...: what its threads left there, after some work.
tried() {
    LD_PRELOAD=$ESCAPE_LIBRARY start "$@"
    in_force=$(grep '^sandbox_in_force=' "$MNT/.walrus/options")
    echo one >>"$MNT/t" || fail "an append"
    expect "an entry" one "$(cat "$MNT/.drain/t")"
    rm "$MNT/t"
    stop
    ls "$ESCAPE_TO"
}
tried -o sandbox=off >"$WORK/off"
[ "$(grep -c '^walrus-' "$WORK/off")" -ge 3 ] || fail "the test does not test: $(cat "$WORK/off")"
rm "$ESCAPE_TO"/*
tried >"$WORK/try"
[[ $in_force != *"no files elsewhere: "* ]] || skip "the kernel has no Landlock"
expect "files elsewhere" "" "$(cat "$WORK/try")"
finish
