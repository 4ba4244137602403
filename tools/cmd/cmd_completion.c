/*
 * walrus completion - a script for a shell that asks this program (`walrus complete-words`) at each press of the key:
 * so it knows the commands and options of the program that is installed, whatever version it was printed by.
 */
#include <string.h>

#include "tools/cmd/commands.h"
#include "tools/cmd/complete.h"
#include "tools/cli/output.h"

/* The words are joined again where bash has cut them at = and :, and the answers are cut where it expects them to be.
 */
static const char bash_script[] =
    "# Completion of walrus for bash: `source <(walrus completion bash)`, or put it into\n"
    "# /usr/share/bash-completion/completions/walrus\n"
    "_walrus() {\n"
    "    local words=() current=0 i word line typed cut\n"
    "    for ((i = 0; i <= COMP_CWORD; i++)); do\n"
    "        word=${COMP_WORDS[i]}\n"
    "        if ((i > 1)) && [[ $word == [=:]* || ${COMP_WORDS[i - 1]} == [=:] ]]; then\n"
    "            words[current]+=$word\n"
    "        else\n"
    "            ((i > 0)) && ((current++))\n"
    "            words[current]=$word\n"
    "        fi\n"
    "    done\n"
    "    typed=${words[current]}\n"
    "    [[ $typed == [\\'\\\"]* ]] && local quoted=1 || local quoted=\n"
    "    for i in \"${!words[@]}\"; do\n"
    "        word=${words[i]//\\\\/}\n"
    "        word=${word//[\\'\\\"]/}\n"
    "        words[i]=$word\n"
    "    done\n"
    "    words[0]=${words[0]/#\\~/$HOME}\n"
    "    typed=${words[current]}\n"
    "    cut=${typed%\"${typed##*[=:]}\"}\n"
    "    COMPREPLY=()\n"
    "    while IFS= read -r line; do\n"
    "        case $line in\n"
    "        $'\\tfiles')\n"
    "            compopt -o filenames\n"
    "            mapfile -t COMPREPLY < <(compgen -f -- \"${typed#\"$cut\"}\")\n"
    "            return\n"
    "            ;;\n"
    "        $'\\tdirectories')\n"
    "            compopt -o filenames\n"
    "            mapfile -t COMPREPLY < <(compgen -d -- \"${typed#\"$cut\"}\")\n"
    "            return\n"
    "            ;;\n"
    "        esac\n"
    "        line=${line%%$'\\t'*}\n"
    "        line=${line#\"$cut\"}\n"
    "        [[ $quoted ]] || printf -v line %q \"$line\"\n"
    "        COMPREPLY+=(\"$line\")\n"
    "    done < <(\"${words[0]}\" complete-words \"$current\" \"${words[@]}\" 2>/dev/null)\n"
    "    [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == *[=/] ]] && compopt -o nospace\n"
    "    return 0\n"
    "}\n"
    "complete -F _walrus walrus\n";

static const char zsh_script[] =
    "#compdef walrus\n"
    "# Completion of walrus for zsh: `source <(walrus completion zsh)` after compinit, or put it into a directory of "
    "$fpath\n"
    "# as _walrus\n"
    "_walrus() {\n"
    "    local line word\n"
    "    local -a typed plain open plain_shown open_shown\n"
    "    typed=(\"${(@Q)words[1,CURRENT]}\")\n"
    "    while IFS= read -r line; do\n"
    "        case $line in\n"
    "        ($'\\tfiles') compset -P '*='; _files; return ;;\n"
    "        ($'\\tdirectories') compset -P '*='; _files -/; return ;;\n"
    "        esac\n"
    "        word=${line%%$'\\t'*}\n"
    "        if [[ $word == *[=/] ]]; then\n"
    "            open+=(\"$word\")\n"
    "            open_shown+=(\"$word  ${line#*$'\\t'}\")\n"
    "        else\n"
    "            plain+=(\"$word\")\n"
    "            plain_shown+=(\"$word  ${line#*$'\\t'}\")\n"
    "        fi\n"
    "    done < <(\"${typed[1]/#\\~/$HOME}\" complete-words $((CURRENT - 1)) \"${(@)typed}\" 2>/dev/null)\n"
    "    (( $#plain )) && compadd -l -d plain_shown -a plain\n"
    "    (( $#open )) && compadd -l -S '' -d open_shown -a open\n"
    "    (( $#plain + $#open ))\n"
    "}\n"
    "if [[ $funcstack[1] == _walrus ]]; then\n"
    "    _walrus \"$@\"\n"
    "else\n"
    "    compdef _walrus walrus\n"
    "fi\n";

static const char fish_script[] =
    "# Completion of walrus for fish: `walrus completion fish | source`, or put it into\n"
    "# ~/.config/fish/completions/walrus.fish\n"
    "function __walrus_complete\n"
    "    set -l typed (commandline -opc)\n"
    "    set -l current (commandline -ct | string unescape)\n"
    "    set -l program (string replace -r '^~' $HOME -- $typed[1])\n"
    "    $program complete-words (count $typed) $typed \"$current\" 2>/dev/null | while read -l line\n"
    "        switch $line\n"
    "            case \\tfiles\n"
    "                __fish_complete_path (string replace -r '^--[^=]*=' '' -- $current)\n"
    "            case \\tdirectories\n"
    "                __fish_complete_directories (string replace -r '^--[^=]*=' '' -- $current)\n"
    "            case '*'\n"
    "                echo $line\n"
    "        end\n"
    "    end\n"
    "end\n"
    "complete -c walrus -f -a '(__walrus_complete)'\n";

static const struct {
    const char *shell;
    const char *script;
} scripts[] = {{"bash", bash_script}, {"zsh", zsh_script}, {"fish", fish_script}};

static int run_completion(struct cli *cli, int argc, char **argv)
{
    cli_parse(cli, argc, argv, NULL);
    for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
        if (strcmp(cli->arguments[0], scripts[i].shell) == 0) {
            out_text(&std_out, scripts[i].script);
            return CLI_OK;
        }
    }
    return cli_error(cli, CLI_USAGE, "there is a completion for bash, zsh and fish, not for '%s'", cli->arguments[0]);
}

const struct command cmd_completion = {
    .name = "completion",
    .summary = "completion of commands, topics and groups for a shell",
    .arguments = "bash|zsh|fish",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc =
        "Prints the script with which a shell completes commands, options, topics and groups: "
        "`source <(walrus completion bash)`, the same for zsh after compinit, `walrus completion fish | source`.\v"
        "Topics and groups are those of the log that the line names by -D (or WALRUS_DATA_DIR), whoever has it open. "
        "Of more than a thousand topics the first ones are offered: a few letters more tell which.",
    .run = run_completion,
};

/* Not by cli_parse(): what is completed begins with a dash as often as not. `CURRENT WORD...` */
static int run_complete_words(struct cli *cli, int argc, char **argv)
{
    uint64_t current;

    if (argc < 3 || !cli_parse_u64(argv[1], &current) || current == 0)
        return cli_error(cli, CLI_USAGE, "this is for the scripts of `walrus completion`");
    complete_print(argv + 2, (unsigned)(argc - 2), (unsigned)current);
    return CLI_OK;
}

const struct command cmd_complete_words = {
    .name = "complete-words",
    .hidden = true,
    .summary = "what the scripts of completion ask",
    .doc = "For the scripts of `walrus completion`: what the word with that number could become.",
    .run = run_complete_words,
};
