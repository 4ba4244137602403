# Sourced by tests of what shows itself on a terminal: one of 110 by 24 characters, in tmux, away from the user's own. Wants $screens,
# a directory.
# shellcheck shell=bash

screen_is_there() {
    command -v tmux >/dev/null
}

screen_tmux() {
    tmux -S "$screens/tmux" -f /dev/null "$@"
}

# screen_wait COMMAND...: waits until it succeeds. False after a minute.
screen_wait() {
    local until=$((SECONDS + 60))
    until "$@"; do
        [ "$SECONDS" -lt "$until" ] || return 1
        sleep 0.05
    done
}

# Each terminal gets a new server, because the previous one may be about to exit.
screen_begin() {
    screen_kill
    rm -f "$screens/tmux"
    screen_tmux new-session -d -x 110 -y 24 "$1"
}

# screen_run COMMAND...: in a new terminal, which ends with it. Its exit code goes to $screens/code.
screen_run() {
    local words
    printf -v words '%q ' "$@"
    rm -f "$screens/code"
    screen_begin "$words 2>$screens/err; echo \$? >$screens/code"
}

# screen_shell COMMAND...: the same for what talks on standard error, too.
screen_shell() {
    local words
    printf -v words '%q ' "$@"
    : >"$screens/err"
    screen_begin "$words"
}

screen_keys() {
    screen_tmux send-keys "$@"
}

screen_text() {
    screen_tmux capture-pane -p 2>/dev/null
}

screen_has() {
    screen_text | grep -qE -- "$1"
}

screen_lacks() {
    ! screen_has "$1"
}

# screen_shows PATTERN: waits until a line matches the extended regular expression.
screen_shows() {
    screen_wait screen_has "$1" || { echo "the screen shows no '$1':" >&2; screen_text >&2; cat "$screens/err" >&2; return 1; }
}

# screen_hides PATTERN: waits until no line matches.
screen_hides() {
    screen_wait screen_lacks "$1" || { echo "the screen still shows '$1':" >&2; screen_text >&2; return 1; }
}

# screen_ended CODE: waits until the command has exited, and compares its exit code.
screen_ended() {
    screen_wait test -s "$screens/code" || { echo "it does not end" >&2; screen_text >&2; return 1; }
    [ "$(cat "$screens/code")" = "$1" ] || { echo "it ended with $(cat "$screens/code"), not $1" >&2; return 1; }
}

screen_kill() {
    screen_tmux kill-server 2>/dev/null
    return 0
}
