/*
 * walrus completion - a script for a shell that asks this program (`walrus complete-words`) at each press of the key:
 * so it knows the commands and options of the program that is installed, whatever version it was printed by.
 */
#include <string.h>

#include "tools/cmd/commands.h"
#include "tools/cmd/complete.h"
#include "tools/cli/output.h"

static const char bash_script[] =
    "# bash completion for walrus. Load it with `source <(walrus completion bash)`, or save it as\n"
    "# /usr/share/bash-completion/completions/walrus\n"
    "\n"
    "# Splits $1 into `words` and removes the quoting. Sets `quote` to the quote that is still open, and `dangling` "
    "if the\n"
    "# text ends in the middle of a backslash escape. Expands nothing.\n"
    "_walrus_split() {\n"
    "    local i c word='' begun=''\n"
    "    for ((i = 0; i < ${#1}; i++)); do\n"
    "        c=${1:i:1}\n"
    "        case $quote$c in\n"
    "        \"''\" | '\"\"') quote='' ;;\n"
    "        \\\\ | \\\"\\\\)\n"
    "            if ((i + 1 == ${#1})); then\n"
    "                dangling=1\n"
    "            elif [[ ! $quote || ${1:i+1:1} == [\\$\\`\\\"\\\\] ]]; then\n"
    "                word+=${1:i+1:1} i=$((i + 1))\n"
    "            else\n"
    "                word+=$c\n"
    "            fi\n"
    "            ;;\n"
    "        \\' | \\\") quote=$c ;;\n"
    "        \\$) [[ ${1:i+1:1} == [\\'\\\"] ]] || word+=$c ;;\n"
    "        ' ' | $'\\t')\n"
    "            [[ $begun ]] && words+=(\"$word\")\n"
    "            word='' begun=''\n"
    "            continue\n"
    "            ;;\n"
    "        *) word+=$c ;;\n"
    "        esac\n"
    "        begun=1\n"
    "    done\n"
    "    words+=(\"$word\")\n"
    "}\n"
    "\n"
    "# Sets `quoted` to text that means $1 after the open `quote`, and closes that quote. Special characters are "
    "escaped\n"
    "# outside the quotes, where one rule holds for \"...\", '...' and $'...'.\n"
    "_walrus_quote() {\n"
    "    local i c LC_ALL=C\n"
    "    quoted=$1\n"
    "    if [[ $1 == *[^[:alnum:]_./=:-]* ]]; then\n"
    "        quoted=''\n"
    "        for ((i = 0; i < ${#1}; i++)); do\n"
    "            c=${1:i:1}\n"
    "            case $c in\n"
    "            [\\$\\`\\\\\\!] | \"$quote\") quoted+=$quote\\\\$c$quote ;;\n"
    "            [[:alnum:]_./=:,@%+-] | [^[:print:]]) quoted+=$c ;;\n"
    "            *) [[ $quote ]] && quoted+=$c || quoted+=\\\\$c ;;\n"
    "            esac\n"
    "        done\n"
    "    fi\n"
    "    quoted+=$quote\n"
    "}\n"
    "\n"
    "_walrus() {\n"
    "    local words=() quote='' dangling='' quoted line kept=$2 open=''\n"
    "    _walrus_split \"${COMP_LINE:0:COMP_POINT}\"\n"
    "    [[ $dangling ]] && kept=${kept%\\\\}\n"
    "    COMPREPLY=()\n"
    "    while IFS= read -r line; do\n"
    "        case $line in\n"
    "        $'\\tfiles') compopt -o default ;;\n"
    "        $'\\tdirectories') compopt -o dirnames ;;\n"
    "        *)\n"
    "            line=${line%%$'\\t'*}\n"
    "            [[ $line == *[=/] ]] && open=1\n"
    "            _walrus_quote \"${line#\"${words[-1]}\"}\"\n"
    "            quoted=$kept$quoted\n"
    "            # Readline drops the opening quote if the answer starts with the same character.\n"
    "            [[ $quote && $quoted == \"$quote\"* ]] && quoted=$quote$quoted\n"
    "            COMPREPLY+=(\"$quoted\")\n"
    "            ;;\n"
    "        esac\n"
    "    done < <(\"${words[0]/#\\~/$HOME}\" complete-words $((${#words[@]} - 1)) \"${words[@]}\" 2>/dev/null)\n"
    "    [[ ${#COMPREPLY[@]} == 1 && $open ]] && compopt -o nospace\n"
    "    return 0\n"
    "}\n"
    "complete -F _walrus walrus\n";

static const char zsh_script[] =
    "#compdef walrus\n"
    "# zsh completion for walrus. Load it with `source <(walrus completion zsh)` after compinit, or save it as\n"
    "# _walrus in a directory of $fpath\n"
    "_walrus() {\n"
    "    local line word\n"
    "    local -a typed plain open plain_shown open_shown\n"
    "    typed=(\"${(@Q)words[1,CURRENT-1]}\" \"${(Q)${:-$QIPREFIX$PREFIX${QIPREFIX:+${QIPREFIX[-1]}}}}\")\n"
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
    "# fish completion for walrus. Load it with `walrus completion fish | source`, or save it as\n"
    "# ~/.config/fish/completions/walrus.fish\n"
    "function __walrus_complete\n"
    "    set -l typed (commandline -opc)\n"
    "    set -l current (commandline -ct | string unescape)\n"
    "    set -l option (string match -r -- '^--[^=]*=' \"$current\")\n"
    "    set -l program (string replace -r '^~' $HOME -- $typed[1])\n"
    "    $program complete-words (count $typed) $typed \"$current\" 2>/dev/null | while read -l line\n"
    "        switch $line\n"
    "            case \\tfiles\n"
    "                __fish_complete_path (string replace -r '^--[^=]*=' '' -- $current) |\n"
    "                    string replace -r -- '^' \"$option\"\n"
    "            case \\tdirectories\n"
    "                __fish_complete_directories (commandline -ct | string replace -r '^--[^=]*=' '') |\n"
    "                    string replace -r -- '^' \"$option\"\n"
    "            case '*'\n"
    "                printf '%s\\n' $line\n"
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
    return cli_error(cli, CLI_USAGE, "unsupported shell '%s' (expected bash, zsh or fish)", cli->arguments[0]);
}

const struct command cmd_completion = {
    .name = "completion",
    .summary = "print the completion script for a shell",
    .arguments = "bash|zsh|fish",
    .arguments_min = 1,
    .arguments_max = 1,
    .doc = "Prints a script that completes commands, options, topics, groups and paths. Load it with "
           "`source <(walrus completion bash)`, `source <(walrus completion zsh)` after compinit, or "
           "`walrus completion fish | source`.\v"
           "Topics and groups come from the log given by -D or WALRUS_DATA_DIR, even while another process has it "
           "open. At most 1,000 topics are offered; type more letters to narrow the list. Names that contain control "
           "characters or invalid UTF-8 are not offered. Names that start with a dash are offered only after `--`.",
    .run = run_completion,
};

/* Not by cli_parse(): what is completed begins with a dash as often as not. `CURRENT WORD...` */
static int run_complete_words(struct cli *cli, int argc, char **argv)
{
    uint64_t current;

    if (argc < 3 || !cli_parse_u64(argv[1], &current) || current == 0)
        return cli_error(cli, CLI_USAGE, "this command is only for the scripts that `walrus completion` prints");
    complete_print(argv + 2, (unsigned)(argc - 2), (unsigned)current);
    return CLI_OK;
}

const struct command cmd_complete_words = {
    .name = "complete-words",
    .hidden = true,
    .summary = "list completions for a shell script",
    .doc = "Lists the completions of one word of a command line. The scripts of `walrus completion` call it.",
    .run = run_complete_words,
};
