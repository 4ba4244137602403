#!/bin/bash
# The simulation must fail, for the right reason, when it makes a mistake on purpose. Usage: controls.sh SIMULATION
status=0
while read -r flaw test reason; do
    if said=$(WALRUS_TEST_FLAW=$flaw "$1" 0 "$test" 2>&1 | tr -d '\0' && exit "${PIPESTATUS[0]}") ||
        ! grep -aqE "$reason" <<<"$said"; then
        printf 'NOT NOTICED: %s by %s\n%s\n' "$flaw" "$test" "$said"
        status=1
    fi
done <<'CONTROLS'
drops-partial test_an_image_keeps_a_half_received_command is missing or has moved
drops-partial test_known_run is missing or has moved
ignores-ticket test_known_run is missing or has moved
forgets-policy test_a_stale_trim_is_dropped a stale trim was applied
CONTROLS
exit $status
