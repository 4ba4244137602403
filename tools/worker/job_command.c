#include "tools/worker/job_command.h"

#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "service/base/buffer.h"
#include "tools/worker/shell_text.h"

#define PLACEHOLDER "{}"
#define SCRIPT_WORDS 3
/* A path, a URL or an option has none of these characters. Code has, and a job must never become part of code. */
#define SIGNS_OF_CODE " \t\n'\"`$\\;|<>()[]{}"
#define WITH_SHELL "write sh -c 'COMMAND \"$1\"' sh {}"

bool job_command_has_placeholder(const char *word)
{
    return strstr(word, PLACEHOLDER) != NULL;
}

static bool has_placeholder_in_code(const char *word)
{
    const char *sign = strpbrk(word, SIGNS_OF_CODE);

    while (sign != NULL && strncmp(sign, PLACEHOLDER, strlen(PLACEHOLDER)) == 0)
        sign = strpbrk(sign + strlen(PLACEHOLDER), SIGNS_OF_CODE);
    return sign != NULL && job_command_has_placeholder(word);
}

bool job_command_is_given(const struct job_command *command)
{
    return command->script != NULL || command->word_count > 0;
}

bool job_command_takes_argument(const struct job_command *command)
{
    for (unsigned i = 0; i < command->word_count && !command->is_filter; i++) {
        if (job_command_has_placeholder(command->words[i]))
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
    command->seeks = first < word_count && is_one_of(words[first], (const char *const[]){"wc", "tac", "tail", NULL});
    command->grep_end = first < word_count && is_one_of(words[first], greps) ? first + 1 : 0;
}

/* Whether a shell's first operand is the job. The shell would run that as code, or as the name of a script. */
static bool gives_job_to_shell(const struct job_command *command)
{
    bool is_after_shell = false;

    for (unsigned i = 0; i < command->word_count; i++) {
        const char *word = command->words[i];

        if (is_after_shell && job_command_has_placeholder(word))
            return true;
        bool is_option = word[0] == '-' || (i > 0 && strcmp(command->words[i - 1], "-o") == 0);
        /* In `sh -c SCRIPT sh {}`, the second one is only a name. */
        if (is_after_shell && !is_option)
            return false;
        is_after_shell = is_after_shell || is_shell(word);
    }
    return false;
}

void job_command_check(const struct job_command *command, struct argp_state *state)
{
    const char *expected = command->script != NULL ? shell_find_placeholder(command->script) : NULL;

    if (command->script != NULL && command->word_count > 0)
        argp_error(state, "give the command either with --exec or after --, not both");
    if (expected != NULL)
        argp_error(state,
                   "--exec passes the job on standard input, not as %s; begin the command with `read -r job;` and use "
                   "\"$job\", or write `walrus consume TOPIC -- COMMAND {}`%s",
                   expected, expected[0] == '{' ? "; for the braces themselves, write \\{\\} or { }" : "");
    if (command->word_count > 0 && job_command_has_placeholder(command->words[0]))
        argp_error(state, "{} cannot be the command, because a job is data; pass it as an argument");
    if (gives_job_to_shell(command))
        argp_error(state, "{} cannot be in a shell's script, because a job is data; " WITH_SHELL);
    for (unsigned i = 0; i < command->word_count; i++) {
        if (has_placeholder_in_code(command->words[i]))
            argp_error(
                state,
                "{} cannot stand for the job in '%s', which may be code; make {} an argument of its own, or " WITH_SHELL
                "; for the braces themselves, write { }",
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

/* Adds the word and its terminator. A NULL `job` leaves each {} as it is. */
static void add_word(struct buffer *text, const char *word, const char *job)
{
    for (const char *at; job != NULL && (at = strstr(word, PLACEHOLDER)) != NULL; word = at + strlen(PLACEHOLDER))
        buffer_printf(text, "%.*s%s", (int)(at - word), word, job);
    buffer_append(text, word, strlen(word) + 1);
}

char **job_command_arguments(const struct job_command *command, const char *job)
{
    const size_t list_count = (size_t)command->word_count + SCRIPT_WORDS + 1;
    struct buffer text = {0};

    if (command->script != NULL)
        buffer_printf(&text, JOB_SHELL "%c-c%c%s%c", '\0', '\0', command->script, '\0');
    for (unsigned i = 0; i < command->word_count; i++) {
        add_word(&text, command->words[i], job);
        /* Otherwise a zero byte or an invalid character makes grep drop matching lines. */
        if (i + 1 == command->grep_end)
            add_word(&text, "-a", NULL);
    }
    char **arguments = text.failed ? NULL : calloc(1, list_count * sizeof(*arguments) + text.length);
    if (arguments != NULL) {
        char *words = memcpy(arguments + list_count, text.bytes, text.length);

        for (size_t at = 0, count = 0; at < text.length; at += strlen(words + at) + 1)
            arguments[count++] = words + at;
    }
    buffer_free(&text);
    return arguments;
}
