#include "tools/worker/job_command.h"

#include <fnmatch.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "service/base/buffer.h"
#include "tools/worker/job_environment.h"
#include "tools/worker/shell_text.h"

#define SCRIPT_WORDS 3
#define SCRIPT_START "set -- \"$" JOB_ARGUMENT_VARIABLE "\"; unset " JOB_ARGUMENT_VARIABLE "; "

enum job_part : uint8_t { PART_ALL, PART_NO_EXTENSION, PART_BASE, PART_DIRECTORY, PART_BASE_NO_EXTENSION, PART_COUNT };

/* Returns the length of the placeholder with which `text` begins, or 0. */
static size_t placeholder_at(const struct job_command *command, const char *text, enum job_part *ret_part)
{
    const char *const names[PART_COUNT] = {command->placeholder != nullptr ? command->placeholder : "{}", "{.}", "{/}",
                                           "{//}", "{/.}"};

    for (enum job_part part = PART_ALL; part < PART_COUNT; part++) {
        if (strncmp(text, names[part], strlen(names[part])) == 0) {
            *ret_part = part;
            return strlen(names[part]);
        }
    }
    return 0;
}

bool job_command_has_placeholder(const struct job_command *command, const char *word)
{
    for (; !command->is_filter && *word != '\0'; word++) {
        if (placeholder_at(command, word, &(enum job_part){}) > 0)
            return true;
    }
    return false;
}

bool job_command_is_given(const struct job_command *command)
{
    return command->script != NULL || command->word_count > 0;
}

static bool has_first_parameter(const char *script)
{
    struct shell_scan scan = {};

    for (const char *at; (at = shell_next_plain(script, &scan)) != nullptr;) {
        if (*at != '$')
            continue;
        at += at[1] == '{' ? 2 : 1;
        if (*at != '\0' && strchr("1@*", *at) != nullptr)
            return true;
    }
    return false;
}

static enum job_argument_use find_argument_use(const struct job_command *command)
{
    for (unsigned i = 0; i < command->word_count; i++) {
        if (job_command_has_placeholder(command, command->words[i]))
            return JOB_ARGUMENT_NEEDED;
    }
    if (command->script == nullptr || !has_first_parameter(command->script))
        return JOB_ARGUMENT_UNUSED;
    const bool may_set_its_own = strstr(command->script, "()") != nullptr ||
                                 strstr(command->script, "set -- ") != nullptr ||
                                 strstr(command->script, "set $") != nullptr;
    return may_set_its_own ? JOB_ARGUMENT_NAMED : JOB_ARGUMENT_NEEDED;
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

/* Programs whose first operand can be code. */
static const struct interpreter {
    const char *names;         /* for fnmatch(3) */
    const char *code_options;  /* one of them makes it code; "": it is code without an option */
    const char *value_options; /* the next word belongs to these, as in -eo pipefail */
} interpreters[] = {
    {"@(sh|ash|bash|dash|fish|ksh|zsh)", "c", "oO"},
    {"python*([0-9.])", "c", ""},
    {"@(perl|ruby|node)", "eE", ""},
    {"?([gm])awk", "", "vF"},
    {"jq", "", ""},
};

/* Returns the SCRIPT of `sh -c SCRIPT` or the like, if the word with index `at` is its program, and otherwise "". */
static const char *script_of(const struct job_command *command, unsigned at)
{
    const char *slash = strrchr(command->words[at], '/');
    const struct interpreter *kind = interpreters;

    while (fnmatch(kind->names, slash != nullptr ? slash + 1 : command->words[at], FNM_EXTMATCH) != 0) {
        if (++kind == interpreters + sizeof(interpreters) / sizeof(*interpreters))
            return "";
    }
    bool is_code = kind->code_options[0] == '\0' && at == 0; /* a later jq may be a mere argument */
    while (++at < command->word_count) {
        const char *word = command->words[at];

        if (word[0] != '-' && word[0] != '+')
            return is_code ? word : "";
        if (word[1] == '-')
            continue;
        is_code |= strpbrk(word, kind->code_options) != nullptr;
        at += strchr(kind->value_options, word[strlen(word) - 1]) != nullptr;
    }
    return "";
}

static bool makes_job_code(const struct job_command *command)
{
    for (unsigned i = 0; i < command->word_count; i++) {
        if (job_command_has_placeholder(command, script_of(command, i)))
            return true;
    }
    return command->word_count > 0 && job_command_has_placeholder(command, command->words[0]);
}

/* The braces that follow xargs, parallel or find's -exec are theirs. */
static bool has_unquoted_placeholder(const struct job_command *command)
{
    struct shell_scan scan = {};

    for (const char *at; (at = shell_next_plain(command->script, &scan)) != nullptr;) {
        if (strncmp(at, "xargs ", 6) == 0 || strncmp(at, "parallel ", 9) == 0 || strncmp(at, "-exec", 5) == 0)
            return false;
        if (scan.quote == 0 && placeholder_at(command, at, &(enum job_part){}) > 0)
            return true;
    }
    return false;
}

void job_command_check(struct job_command *command, struct argp_state *state)
{
    if (command->script != NULL && command->word_count > 0)
        argp_error(state, "give the command either with --exec or after --, not both");
    command->argument_use = find_argument_use(command);
    if (command->placeholder != nullptr && (command->word_count == 0 || command->argument_use == JOB_ARGUMENT_UNUSED))
        argp_error(state, "-I needs a command after -- that has its text, as in `-I %% TOPIC -- gzip %%`");
    if (command->script != nullptr && has_unquoted_placeholder(command))
        argp_error(state, "--exec does not replace {}; write \"$1\" for the job, or put the braces in quotes");
    if (makes_job_code(command))
        argp_error(state,
                   "a placeholder cannot be in a script or the command's name, because the job would run as code; use "
                   "--exec, which leaves braces in quotes alone, and has the job on standard input and as \"$1\"");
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

/* No part of a job is empty, because dir/{/} would then name the whole directory. */
static void add_part(struct buffer *text, const char *job, enum job_part part)
{
    if (part == PART_ALL || job[0] == '\0') {
        buffer_append(text, job, strlen(job));
        return;
    }
    char *copy = strdup(job);
    if (copy == nullptr) {
        text->failed = true;
        return;
    }
    char *name = part == PART_DIRECTORY ? dirname(copy) : basename(copy); /* which cuts off slashes at the end */
    char *dot = strrchr(name + strspn(name, "."), '.');

    if (dot != nullptr && (part == PART_NO_EXTENSION || part == PART_BASE_NO_EXTENSION))
        *dot = '\0';
    buffer_printf(text, "%s", part == PART_NO_EXTENSION ? copy : name);
    free(copy);
}

/* Adds the word and its terminator. A NULL `job` leaves each placeholder as it is. */
static void add_word(struct buffer *text, const struct job_command *command, const char *word, const char *job)
{
    while (*word != '\0') {
        enum job_part part = PART_ALL;
        const size_t length = job != nullptr ? placeholder_at(command, word, &part) : 0;

        if (length > 0)
            add_part(text, job, part);
        else
            buffer_append(text, word++, 1);
        word += length;
    }
    buffer_append(text, "", 1);
}

char **job_command_arguments(const struct job_command *command, const char *job)
{
    const size_t list_count = (size_t)command->word_count + SCRIPT_WORDS + 1;
    struct buffer text = {0};

    if (command->script != NULL)
        buffer_printf(&text, JOB_SHELL "%c-c%c" SCRIPT_START "%s%c", '\0', '\0', command->script, '\0');
    for (unsigned i = 0; i < command->word_count; i++) {
        /* Otherwise jq goes on after an error, and its exit code tells only about the last line. */
        if (i > 0 && i == command->jq_filter)
            buffer_printf(&text, "inputs | ");
        add_word(&text, command, command->words[i], job);
        if (i + 1 == command->jq_end)
            add_word(&text, command, "-n", nullptr);
        /*
         * Otherwise a zero byte or an invalid character makes grep drop matching lines, and rg decodes a batch by the
         * byte order mark with which it happens to begin.
         */
        if (i + 1 == command->grep_end)
            add_word(&text, command, is_one_of(command->words[i], (const char *const[]){"rg", NULL}) ? "-aEnone" : "-a",
                     NULL);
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
