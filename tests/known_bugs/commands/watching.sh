#!/bin/bash
# What an operator sees of a queue that is behind.
# shellcheck disable=SC2016 # the terminal's shell expands its command
# shellcheck disable=SC2119,SC2317 # start needs no options; run_case calls the functions
# shellcheck source=tests/known_bugs/cases.sh
. "$(dirname "$0")/../cases.sh"

pause_a_queue() {
    start
    seq 5 >>mnt/t
    require "$WALRUS" group create mailer
    require "$WALRUS" consume -g mailer -n 1 t
    require "$WALRUS" group pause mailer
}

stat_shows_a_pause() {
    pause_a_queue
    require on_terminal '"$WALRUS" stat' </dev/null >screen
    require grep -q mailer screen
    grep -qi paused screen || fail "stat does not show the pause"
}

top_shows_a_pause() {
    pause_a_queue
    # shellcheck disable=SC2094 # the key is pressed once the screen shows the group
    { eventually grep -q mailer screen; printf q; } | on_terminal '"$WALRUS" top --groups' >screen
    require grep -q mailer screen
    grep -qi paused screen || fail "top does not show the pause"
}

run_case "$@"
