#!/bin/bash
# Runs the example of `walrus --help`, and the one in the help of each command that it lists under a heading.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"

mkdir "$tmp/bin" && ln -s "$(realpath "$WALRUS")" "$tmp/bin/walrus"
PATH=$tmp/bin:$PATH
cd "$tmp" || exit 1

walrus --help >overview
expect 0 bash -e -c "$(sed -n 's/^  \$ //p' overview)"
out_has "resize cat.png"

# The examples expect these topics and this worker.
seq 20 | expect 0 walrus produce mail
echo timeout | expect 0 walrus produce logs/api
expect 0 walrus topic create failed
printf '#!/bin/sh\ncat\n' >send && chmod +x send

count=0
sed '/^These have/,$d' overview | sed -n 's/^  \([a-z]\+\( [a-z]\+\)\?\)  .*/\1/p' | while read -r command; do
    count=$((count + 1))
    # shellcheck disable=SC2086
    example=$(walrus $command --help | sed -n 's/^Example: //p')
    [[ $example == *"walrus "*"$command"* ]] || fail "the help of '$command' has no example of it"
    case $command in
    # These need a mount or a terminal, so only their options are parsed.
    mount | umount | top) expect 0 bash -c "$example --usage" ;;
    *) expect 0 bash -c "${example/ --follow/}" </dev/null ;;
    esac
done
[ "$count" -ge 20 ] || fail "only $count daily commands"

finish
