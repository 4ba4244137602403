#!/bin/bash
# A restore prefers a deleted topic with entries to a newer empty one. That must hold with partitions too.
# shellcheck source=tests/fs/lib.sh
# shellcheck disable=SC2119 # start needs no options
. "$(dirname "$0")/../fs/lib.sh"
setup
start
"$WALRUS" -D "$DATA" topic create --partitions 2 orders && echo order-17 >>"$MNT/orders/0" && rm -r "$MNT/orders" || exit 99
touch "$MNT/orders" && rm "$MNT/orders" || exit 99
"$WALRUS" -D "$DATA" topic restore orders || exit 99
expect "the restored entries" order-17 "$("$WALRUS" -D "$DATA" cat orders)"
finish
