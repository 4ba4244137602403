#!/bin/bash
# completion_keys.sh bash|zsh|fish: the shell completes commands, options and names when the user presses Tab.
# shellcheck source=tests/tools/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/support/screen.sh
. "$(dirname "$0")/../../support/screen.sh"
screens=$tmp
trap 'screen_kill; rm -rf "$tmp"' EXIT
command -v "$1" >/dev/null || skip "no $1"
[ "$1" = fish ] || screen_is_there || skip "no tmux"

for topic in orders "order book" logs/nginx logs/sshd; do expect 0 "$WALRUS" produce "$topic" <<<x; done
expect 0 "$WALRUS" group create billing "bill's"
touch "$tmp/held"
program=$tmp/bin
mkdir "$program"
ln -s "$WALRUS" "$program/walrus"
export PATH=$program:$PATH

# press NAME KEYS PATTERN: types KEYS and Tab, and waits for the pattern; the line is taken back.
press() {
    screen_keys -l "$2"
    screen_keys Tab
    sleep 0.1
    screen_keys Tab
    screen_shows "$3" || fail "$1: '$2' does not become '$3'"
    screen_keys C-u C-l
    screen_hides "walrus" || fail "$1: no new line"
}

shell_session() { # NAME
    press "$1" 'walrus topi' '> walrus topic$'
    press "$1" 'walrus topic cr' '> walrus topic create'
    press "$1" 'walrus cat ord' '> walrus cat order$'
    press "$1" 'walrus cat logs/ng' '> walrus cat logs/nginx'
    press "$1" 'walrus consume -g billi' '> walrus consume -g billing'
    press "$1" 'walrus consume --group=billi' '> walrus consume --group=billing'
    press "$1" 'walrus consume --ack=m' '> walrus consume --ack=manual'
    press "$1" "walrus produce orders $tmp/hel" "> walrus produce orders $tmp/held"
    press "$1" "walrus consume $tmp/hel" "> walrus consume $tmp/held"
    press "$1" "walrus consume --output=$tmp/hel" "> walrus consume --output=$tmp/held"
    press "$1" "walrus -D $WALRUS_DATA_DIR cat order\\ b" '> walrus -D .* cat order\\ book'
}

case $1 in
bash)
    { echo "PS1='> '"; "$WALRUS" completion bash; } >"$tmp/rc.bash"
    screen_shell bash --noprofile --rcfile "$tmp/rc.bash" -i
    screen_shows '^>' || fail "no bash"
    shell_session bash
    ;;
zsh)
    mkdir "$tmp/zsh"
    printf 'PROMPT="> "\nautoload -U compinit\ncompinit -u -D\nunsetopt list_beep\nsource <("%s" completion zsh)\n' "$WALRUS" >"$tmp/zsh/.zshrc"
    screen_shell env ZDOTDIR="$tmp/zsh" zsh -d -i
    screen_shows '^>' || fail "no zsh"
    shell_session zsh
    ;;
fish)
    fish_offers() { # WANTED LINE
        local got
        got=$(fish --no-config -c "walrus completion fish | source; complete -C $(printf '%q' "$2")" 2>&1 | cut -f1 | sort | tr '\n' ',')
        [ "$got" = "$1" ] || fail "fish: '$2' offers $got"
    }
    fish_offers "tail,top,topic,trim," "walrus t"
    fish_offers "config,create,grow,info,ls,purge,rename,restore,rm," "walrus topic "
    fish_offers "logs/,order book,orders," "walrus cat "
    fish_offers "logs/nginx,logs/sshd," "walrus cat logs/"
    fish_offers "billing," "walrus consume -g billi"
    fish_offers "--group=billing," "walrus consume --group=billi"
    fish_offers "$tmp/held," "walrus produce orders $tmp/hel"
    fish_offers "$tmp/held," "walrus consume $tmp/hel"
    fish_offers "--output=$tmp/held," "walrus consume --output=$tmp/hel"
    ;;
esac
finish
