#include "tools/cli/abbreviations.h"

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/invariant.h"

#define OPTIONS_MAX 128
#define UNLISTED UINT_MAX

/* The options that a command has today. */
struct known_options {
    const char *command;
    size_t count;
    struct known_option {
        const char *name; /* or NULL */
        int key;
        bool may_have_value;
        bool needs_value;
    } options[OPTIONS_MAX];
};

/* A word that has replaced one in argv. Parsers keep pointers to values, so it lives until the process ends. */
struct whole_word {
    struct whole_word *next;
    char text[];
};

static struct whole_word *whole_words;

/*
 * argp adds these by itself. Its undocumented --program-name is not in the history, so that it wins no abbreviation:
 * `topic create --p 4` must not silently create a topic without partitions.
 */
static const struct argp_option options_of_argp[] = {
    {"help", '?', NULL, 0, NULL, 0},
    {"usage", 0, NULL, 0, NULL, 0},
    {"program-name", 0, "NAME", 0, NULL, 0},
    {0},
};

static void add_options(struct known_options *known, const struct argp_option *table)
{
    const struct argp_option *real = table; /* an alias takes its value as the option before it does */

    for (const struct argp_option *option = table;
         option != NULL && (option->name != NULL || option->key != 0 || option->doc != NULL); option++) {
        if ((option->flags & OPTION_ALIAS) == 0)
            real = option;
        INVARIANT(known->count < OPTIONS_MAX);
        known->options[known->count++] = (struct known_option){
            .name = option->name,
            .key = option->key,
            .may_have_value = real->arg != NULL,
            .needs_value = real->arg != NULL && (real->flags & OPTION_ARG_OPTIONAL) == 0,
        };
    }
}

/* ---- the history ------------------------------------------------------------------------------------------------- */

static bool has_word(const char *words, const char *word)
{
    while (*words != '\0') {
        size_t length = strcspn(words, " ");

        if (length == strlen(word) && strncmp(words, word, length) == 0)
            return true;
        words += length + strspn(words + length, " ");
    }
    return false;
}

/* The first version in which the command had the option, counted from 0. */
static unsigned first_version(const char *command, const char *name)
{
    unsigned version = 0;
    bool has_command = false;
    bool has_option = false;

    for (size_t i = 0; i < option_history_count; i++) {
        const struct added_options *row = &option_history[i];
        bool is_own = strcmp(row->command, command) == 0;

        if (i > 0 && strcmp(row->version, option_history[i - 1].version) != 0)
            version++;
        has_command = has_command || is_own;
        if (is_own || strcmp(row->command, "*") == 0)
            has_option = has_option || has_word(row->names, name);
        if (has_command && has_option)
            return version;
    }
    return UNLISTED;
}

/* The option of that name, or else the oldest that begins so. NULL if there is none, or several are equally old. */
static const struct known_option *find_long(const struct known_options *known, const char *typed, size_t length)
{
    const struct known_option *oldest = NULL;
    unsigned oldest_version = UNLISTED;
    bool is_tied = false;

    for (size_t i = 0; i < known->count; i++) {
        const struct known_option *option = &known->options[i];

        if (option->name == NULL || strncmp(option->name, typed, length) != 0)
            continue;
        if (option->name[length] == '\0')
            return option;
        unsigned version = first_version(known->command, option->name);
        if (oldest == NULL || version < oldest_version) {
            oldest = option;
            oldest_version = version;
            is_tied = false;
        } else if (version == oldest_version) {
            is_tied = true;
        }
    }
    return is_tied ? NULL : oldest;
}

/* ---- the words of a command line --------------------------------------------------------------------------------- */

/* True if the next word is the value of the last option in a word such as -fn. */
static bool letters_take_next_word(const struct known_options *known, const char *word)
{
    for (const char *letter = word + 1; *letter != '\0'; letter++) {
        for (size_t i = 0; i < known->count; i++) {
            const struct known_option *option = &known->options[i];

            if (option->key == *letter && option->may_have_value)
                return option->needs_value && letter[1] == '\0';
        }
    }
    return false;
}

/* `rest` is empty or =VALUE. Returns false if there is no memory. */
static bool write_out(char **word, const char *name, const char *rest)
{
    size_t size = strlen("--") + strlen(name) + strlen(rest) + 1;
    struct whole_word *whole = malloc(sizeof(*whole) + size);

    if (whole == NULL)
        return false;
    (void)snprintf(whole->text, size, "--%s%s", name, rest);
    whole->next = whole_words;
    whole_words = whole;
    *word = whole->text;
    return true;
}

/* Follows getopt in what it takes for an option, so that a value or an argument such as "--del" stays as it is. */
static bool write_out_all(const struct known_options *known, int argc, char **argv, bool ends_at_argument)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        const char *word = argv[i];

        if (word[0] != '-' || word[1] == '\0') {
            if (ends_at_argument)
                break;
            continue;
        }
        if (word[1] != '-') {
            i += letters_take_next_word(known, word);
            continue;
        }
        const char *typed = word + 2;
        size_t length = strcspn(typed, "=");
        const struct known_option *option = length > 0 ? find_long(known, typed, length) : NULL;

        if (option == NULL)
            continue; /* argp says what is wrong with it */
        if (option->name[length] != '\0' && !write_out(&argv[i], option->name, typed + length))
            return false;
        i += option->needs_value && typed[length] == '\0';
    }
    return true;
}

error_t abbreviations_parse(const char *command, const struct argp *argp, int argc, char **argv, unsigned flags,
                            void *input)
{
    struct known_options known = {.command = command};
    /* With ARGP_IN_ORDER, the first argument is a command, and the words after it are its own. */
    bool ends_at_argument = (flags & ARGP_IN_ORDER) != 0 || getenv("POSIXLY_CORRECT") != NULL;

    add_options(&known, argp->options);
    for (const struct argp_child *child = argp->children; child != NULL && child->argp != NULL; child++)
        add_options(&known, child->argp->options);
    if ((flags & ARGP_NO_HELP) == 0)
        add_options(&known, options_of_argp);
    if (!write_out_all(&known, argc, argv, ends_at_argument))
        return ENOMEM;
    return argp_parse(argp, argc, argv, flags, NULL, input);
}
