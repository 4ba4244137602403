#include "tools/queue/job_command.h"

#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "tools/queue/shell_text.h"

#define PLACEHOLDER "{}"
#define SCRIPT_WORDS 3

static bool is_placeholder(const char *word)
{
    return strcmp(word, PLACEHOLDER) == 0;
}

bool job_command_is_given(const struct job_command *command)
{
    return command->script != NULL || command->word_count > 0;
}

bool job_command_takes_argument(const struct job_command *command)
{
    for (unsigned i = 0; i < command->word_count; i++) {
        if (is_placeholder(command->words[i]))
            return true;
    }
    return false;
}

static bool is_shell(const char *path)
{
    static const char *const shells[] = {"sh", "ash", "bash", "dash", "fish", "ksh", "zsh"};
    const char *slash = strrchr(path, '/');

    for (size_t i = 0; i < sizeof(shells) / sizeof(shells[0]); i++) {
        if (strcmp(slash != NULL ? slash + 1 : path, shells[i]) == 0)
            return true;
    }
    return false;
}

/* Whether a shell's first operand is the job. The shell would run that as code, or as the name of a script. */
static bool gives_job_to_shell(const struct job_command *command)
{
    bool is_after_shell = false;

    for (unsigned i = 0; i < command->word_count; i++) {
        const char *word = command->words[i];

        if (is_after_shell && is_placeholder(word))
            return true;
        bool is_option = word[0] == '-' || (i > 0 && strcmp(command->words[i - 1], "-o") == 0);
        /* In `sh -c SCRIPT sh {}`, the second one is only a name. */
        if (is_after_shell && !is_option)
            return false;
        is_after_shell = is_after_shell || is_shell(word);
    }
    return false;
}

const char *job_command_refusal(const struct job_command *command)
{
    if (command->script != NULL && command->word_count > 0)
        return "give the command either with --exec or after --, not both";
    if (command->word_count > 0 && is_placeholder(command->words[0]))
        return "{} cannot be the command, because a job is data; pass it as an argument";
    if (gives_job_to_shell(command))
        return "{} cannot be a shell's script, because a job is data; write sh -c 'COMMAND \"$1\"' sh {}";
    return NULL;
}

void job_command_warn(const struct cli *cli, const struct job_command *command)
{
    const char *placeholder = command->script != NULL ? shell_find_placeholder(command->script) : NULL;

    if (placeholder != NULL)
        cli_note(cli,
                 "warning: --exec passes the job on standard input, not as %s; for an argument, write "
                 "`walrus consume TOPIC -- COMMAND {}`",
                 placeholder);
    for (unsigned i = 0; i < command->word_count; i++) {
        if (!is_placeholder(command->words[i]) && strstr(command->words[i], PLACEHOLDER) != NULL)
            cli_note(cli,
                     "warning: '%s' stays as it is, because only a whole argument {} stands for the job; the job is "
                     "also on standard input",
                     command->words[i]);
    }
}

void job_command_explain_grep(const struct cli *cli, const struct job_command *command, int wait_status)
{
    static bool has_told;
    const char *text = command->script != NULL ? command->script : command->words[0];

    if (has_told || !WIFEXITED(wait_status) || WEXITSTATUS(wait_status) != 1 || strstr(text, "grep") == NULL ||
        strstr(text, "||") != NULL)
        return;
    has_told = true;
    cli_note(
        cli,
        "grep exits with 1 when nothing matches, which fails the job; write --exec 'grep -a PATTERN || [ $? = 1 ]'");
}

char **job_command_arguments(const struct job_command *command, char *job)
{
    char **arguments = calloc((size_t)command->word_count + SCRIPT_WORDS + 1, sizeof(*arguments));

    if (arguments == NULL)
        return NULL;
    if (command->script != NULL) {
        arguments[0] = JOB_SHELL;
        arguments[1] = "-c";
        arguments[2] = (char *)command->script;
    }
    for (unsigned i = 0; i < command->word_count; i++)
        arguments[i] = is_placeholder(command->words[i]) ? job : command->words[i];
    return arguments;
}
