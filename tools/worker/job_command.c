#include "tools/worker/job_command.h"

#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "tools/worker/shell_text.h"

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
    for (unsigned i = 0; i < command->word_count && !command->is_filter; i++) {
        if (is_placeholder(command->words[i]))
            return true;
    }
    return false;
}

static bool is_one_of(const char *path, const char *const *programs)
{
    const char *slash = strrchr(path, '/');

    for (; *programs != NULL; programs++) {
        if (strcmp(slash != NULL ? slash + 1 : path, *programs) == 0)
            return true;
    }
    return false;
}

static bool is_shell(const char *path)
{
    return is_one_of(path, (const char *const[]){"sh", "ash", "bash", "dash", "fish", "ksh", "zsh", NULL});
}

void job_command_set_filter(struct job_command *command, char *const *words, unsigned word_count)
{
    static const char *const greps[] = {"grep", "egrep", "fgrep", "rg", NULL};
    static const char *const starters[] = {"env", "busybox", NULL};
    unsigned first = 0;

    while (first < word_count &&
           (is_one_of(words[first], starters) || (first > 0 && strchr(words[first], '=') != NULL)))
        first++;
    *command = (struct job_command){.words = words, .word_count = word_count, .is_filter = true};
    command->grep_end = first < word_count && is_one_of(words[first], greps) ? first + 1 : 0;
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
    for (unsigned i = 0; i < command->word_count && !command->is_filter; i++) {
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

    for (unsigned i = 1; command->is_filter && i < command->word_count && strstr(text, "grep") == NULL; i++)
        text = command->words[i];
    if (has_told || !WIFEXITED(wait_status) || WEXITSTATUS(wait_status) != 1 || strstr(text, "grep") == NULL ||
        strstr(text, "||") != NULL)
        return;
    has_told = true;
    cli_note(cli,
             "grep exits with 1 when nothing matches, which fails the job; write %s 'grep -a PATTERN || [ $? = 1 ]'",
             command->is_filter ? "sh -c" : "--exec");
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
    for (unsigned i = 0, count = 0; i < command->word_count; i++) {
        arguments[count++] = is_placeholder(command->words[i]) && !command->is_filter ? job : command->words[i];
        /* Otherwise a zero byte or an invalid character makes grep drop matching lines. */
        if (i + 1 == command->grep_end)
            arguments[count++] = "-a";
    }
    return arguments;
}
