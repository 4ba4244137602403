#include "tools/cmd/complete.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include <walrus/walrus_inspect.h>

#include "service/base/own_topic.h"
#include "service/base/escape.h"
#include "tools/cli/location.h"
#include "tools/cli/output.h"
#include "tools/cli/rule_options.h"
#include "tools/cmd/commands.h"
#include "tools/report/topics.h"

#define NAMES_MAX 1000u /* that are offered at once */

/* The words before the one at hand, as far as they matter. */
struct line {
    struct cli cli;                    /* the log that they name */
    const struct command *command;     /* or NULL */
    const char *first_word;            /* of a command of two words whose second is missing; or NULL */
    const struct argp_option *pending; /* whose value comes next, or NULL */
    const char *first_argument;
    unsigned argument_count;
    bool options_ended; /* by -- */
};

/* ---- the tables -------------------------------------------------------------------------------------------------- */

static const struct argp_option everywhere[] = {
    {"help", '?', NULL, 0, "show the options of this command", 0},
    {"usage", CLI_KEY_PRIVATE, NULL, 0, "show a short usage message", 0},
    {0},
};

static const struct argp_option before_command[] = {
    {"help", 'h', NULL, 0, "list the commands", 0},
    {"version", 'V', NULL, 0, "print the version", 0},
    {0},
};

/* Words for values that are not names; what is not here, and is no list of words itself, is not completed. */
static const char *const value_words[][2] = {
    {"POLICY", "each|none|every:200ms|log"},
    {"POLICY,...", "each|none|every:200ms"},
    {"WHICH", "consumed|all|bytes:1G|age:7d|log"},
    {"HOW", "strict|at-least-once:1000|log"},
    {"OFFSET", "start|end|stored|now|today|yesterday"},
    {"A[:B]", "start|end|stored|now|today|yesterday"},
    {"DATE", "now|today|tomorrow|yesterday"},
    {"WHEN", "end|each"},
};

static bool is_end(const struct argp_option *option)
{
    return option->name == NULL && option->key == 0 && option->doc == NULL; /* else it is a heading */
}

/* Calls visit for the options that may stand here, until it returns true. */
static bool each_option(const struct line *line, bool (*visit)(const struct argp_option *option, void *context),
                        void *context)
{
    const struct argp_option *tables[] = {line->command != NULL ? command_options(line->command) : NULL,
                                          cli_global_argp.options, line->command != NULL ? everywhere : before_command};

    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        for (const struct argp_option *option = tables[i]; option != NULL && !is_end(option); option++) {
            if (visit(option, context))
                return true;
        }
    }
    return false;
}

struct wanted_option {
    const char *name; /* of a long option, with its length; or NULL */
    size_t length;
    int letter;
    const struct argp_option *found;
};

static bool match_option(const struct argp_option *option, void *context)
{
    struct wanted_option *wanted = context;
    bool found = wanted->name != NULL ? option->name != NULL && strlen(option->name) == wanted->length &&
                                            strncmp(option->name, wanted->name, wanted->length) == 0
                                      : option->key == wanted->letter;

    if (found)
        wanted->found = option;
    return found;
}

/* ---- the words before -------------------------------------------------------------------------------------------- */

static void take_value(struct line *line, const struct argp_option *option, char *value)
{
    if (option->key == 'D')
        line->cli.data_dir = value;
    else if (option->key == 'k')
        line->cli.instance_key = value;
}

static void take_option(struct line *line, char *word)
{
    char *value = NULL;
    struct wanted_option wanted = {0};

    if (word[1] == '-') {
        value = strchr(word, '=');
        wanted.name = word + 2;
        wanted.length = value != NULL ? (size_t)(value - word) - 2 : strlen(word + 2);
        value = value != NULL ? value + 1 : NULL;
        if (!each_option(line, match_option, &wanted))
            return;
    } else {
        for (char *letter = word + 1; *letter != '\0'; letter++) {
            wanted = (struct wanted_option){.letter = *letter};
            if (!each_option(line, match_option, &wanted))
                return;
            value = letter[1] != '\0' ? letter + 1 : NULL;
            if (wanted.found->arg != NULL)
                break;
        }
    }
    if (wanted.found == NULL || wanted.found->arg == NULL)
        return;
    if (value != NULL)
        take_value(line, wanted.found, value);
    else if ((wanted.found->flags & OPTION_ARG_OPTIONAL) == 0)
        line->pending = wanted.found;
}

static void take_command_word(struct line *line, const char *word)
{
    for (size_t i = 0; i < command_count; i++) {
        const char *name = commands[i]->name;
        const char *space = strchr(name, ' ');

        if (line->first_word == NULL && strcmp(name, word) == 0)
            line->command = commands[i];
        else if (line->first_word != NULL && space != NULL && strcmp(space + 1, word) == 0 &&
                 strncmp(name, line->first_word, (size_t)(space - name)) == 0 &&
                 strlen(line->first_word) == (size_t)(space - name))
            line->command = commands[i];
    }
    if (line->command == NULL && line->first_word == NULL)
        line->first_word = word;
}

static void take_word(struct line *line, char *word)
{
    if (line->pending != NULL) {
        take_value(line, line->pending, word);
        line->pending = NULL;
    } else if (!line->options_ended && strcmp(word, "--") == 0) {
        line->options_ended = true;
    } else if (!line->options_ended && word[0] == '-' && word[1] != '\0') {
        take_option(line, word);
    } else if (line->command == NULL) {
        take_command_word(line, word);
    } else {
        line->first_argument = line->argument_count++ == 0 ? word : line->first_argument;
    }
}

/* ---- candidates -------------------------------------------------------------------------------------------------- */

/* Prints prefix and word, if the word begins with what is typed of it. */
struct offer {
    const char *prefix; /* "--group=", or "" */
    const char *typed;
    unsigned count;   /* of the words that were offered */
    bool is_argument; /* a word that starts with a dash would be taken for an option */
};

static void offer_word(struct offer *offer, const char *word, size_t length, const char *description)
{
    if (length < strlen(offer->typed) || strncmp(word, offer->typed, strlen(offer->typed)) != 0)
        return;
    if ((offer->is_argument && word[0] == '-') || escape_plain_length(word, length) < length)
        return;
    offer->count++;
    out_printf(&std_out, "%s%.*s\t%s\n", offer->prefix, (int)length, word, description != NULL ? description : "");
}

static void offer_words(struct offer *offer, const char *words)
{
    while (*words != '\0') {
        size_t length = strcspn(words, "|");

        offer_word(offer, words, length, NULL);
        words += length + (words[length] == '|');
    }
}

/* How much of a topic's name is offered: all, or the name space that it is in below what is typed; 0: nothing. */
static size_t offered_length(size_t typed, const char *name, bool spaces_only)
{
    const char *slash = strchr(name + typed, '/');

    if (slash != NULL)
        return (size_t)(slash - name) + 1;
    return spaces_only ? 0 : strlen(name);
}

/*
 * Nobody reads thousands, and a shell takes seconds for them. The last one is always there: so what all that is offered
 * begins with, which the shell types by itself, is what all names begin with.
 */
static void offer_topics(struct offer *offer, const struct topic_names *names, bool spaces_only)
{
    const char *last = NULL;
    size_t last_length = 0;
    size_t count = 0;

    for (size_t i = 0; i < names->count; i++) {
        const char *name = names->names[i];
        size_t length = offered_length(strlen(offer->typed), name, spaces_only);

        if (length == 0 || is_own_topic(name) || (length == last_length && strncmp(last, name, length) == 0))
            continue;
        last = name;
        last_length = length;
        if (++count < NAMES_MAX)
            offer_word(offer, name, length, name[length - 1] == '/' ? "namespace" : NULL);
        /* The catalog's names do not tell a partitioned topic from a namespace, but partition 0 sorts first. */
        if (count < NAMES_MAX && !spaces_only && strcmp(name + length, "0") == 0)
            offer_word(offer, name, length - 1, NULL);
    }
    if (count >= NAMES_MAX)
        offer_word(offer, last, last_length, last[last_length - 1] == '/' ? "namespace" : NULL);
}

static int offer_group(enum walrus_name_kind kind, const char *name, void *context)
{
    struct offer *offer = context;
    char word[WALRUS_NAME_COMPONENT_MAX + 2];

    if (kind == WALRUS_NAME_GROUP) {
        snprintf(word, sizeof(word), "%s%s", offer->typed[0] == '@' ? "@" : "", name);
        offer_word(offer, word, strlen(word), NULL);
    }
    return 0;
}

/* What cannot be read has no names. */
static void offer_names(const struct line *line, struct offer *offer, const char *kind)
{
    struct walrus_options options;
    struct walrus_error error = {0};
    struct topic_names names;
    struct cli cli = line->cli;
    struct location mount;
    char name[PATH_MAX];

    if (line->first_argument != NULL && (location_is_path(line->first_argument) || cli_lacks_log(&cli)) &&
        strcmp(kind, "GROUP") == 0 && location_find(line->first_argument, &mount, name, &error) == WALRUS_OK)
        cli.data_dir = mount.root;
    if (cli_read_options(&cli, &options, &error) != WALRUS_OK)
        return;
    if (strcmp(kind, "GROUP") == 0) {
        (void)walrus_inspect_names(options.data_dir, options.instance_key, offer_group, offer, &error);
        return;
    }
    if (topic_names_read(&options, offer->typed, &names, &error) == WALRUS_OK)
        offer_topics(offer, &names, strcmp(kind, "NAMESPACE") == 0);
    topic_names_free(&names);
}

/* "auto|manual" is a list of words; "N|A-B" is not. */
static bool is_word_list(const char *kind)
{
    for (const char *at = kind; *at != '\0'; at++) {
        if (!islower((unsigned char)*at) && strchr("|-", *at) == NULL)
            return false;
    }
    return true;
}

/* The first words of commands, or the second ones of those with this first one. */
static void offer_command_words(const char *first_word, struct offer *offer)
{
    const char *before = "";

    for (size_t i = 0; i < command_count; i++) {
        const char *name = commands[i]->name;
        size_t length = strcspn(name, " ");
        bool again = strncmp(before, name, length) == 0 && strcspn(before, " ") == length;

        if (commands[i]->hidden)
            continue;
        if (first_word == NULL && !again)
            offer_word(offer, name, length, name[length] == ' ' ? "..." : commands[i]->summary);
        else if (first_word != NULL && name[length] == ' ' && strlen(first_word) == length &&
                 strncmp(name, first_word, length) == 0)
            offer_word(offer, name + length + 1, strlen(name + length + 1), commands[i]->summary);
        before = name;
    }
}

static bool is_one_of(const char *kind, const char *kinds)
{
    char word[80];

    snprintf(word, sizeof(word), " %s ", kind);
    return strstr(kinds, word) != NULL;
}

/* The shell completes a path. Where the command would take a word without ./ for a name, it gets no help with that. */
static void offer_paths(const struct line *line, const struct offer *offer)
{
    const char *typed = offer->typed;

    if (offer->count == 0 && (location_is_path(typed) || typed[0] == '~' || cli_lacks_log(&line->cli)))
        out_text(&std_out, "\tfiles\n");
}

/* A value or an argument of this kind: TOPIC, DIR, a|b, ... */
static void offer_kind(const struct line *line, struct offer *offer, const char *kind)
{
    kind = is_one_of(kind, " FROM TO ") ? "TOPIC" : kind;
    if (is_one_of(kind, " TOPIC GROUP NAMESPACE OTHER ORIGIN FILTER "))
        offer_names(line, offer, kind);
    else if (strcmp(kind, "FILE") == 0)
        out_text(&std_out, "\tfiles\n");
    else if (is_one_of(kind, " DIR DIRECTORY MOUNTPOINT LOG BACKUP "))
        out_text(&std_out, "\tdirectories\n");
    else if (strcmp(kind, "COMMAND") == 0)
        offer_command_words(line->first_argument, offer);
    else if (is_word_list(kind))
        offer_words(offer, kind);
    if (is_one_of(kind, " TOPIC NAMESPACE OTHER ORIGIN FILTER NAME NEW ") ||
        (strcmp(kind, "GROUP") == 0 && offer->is_argument && line->argument_count == 0))
        offer_paths(line, offer);
    for (size_t i = 0; i < sizeof(value_words) / sizeof(value_words[0]); i++) {
        if (strcmp(kind, value_words[i][0]) == 0)
            offer_words(offer, value_words[i][1]);
    }
}

/* The word of the usage line that the next argument stands for. */
static void offer_argument(const struct line *line, struct offer *offer)
{
    const char *at = line->command->arguments;
    char kind[64] = "";
    bool repeats = false;

    if (at == NULL || line->argument_count >= line->command->arguments_max)
        return;
    for (unsigned i = 0; i <= line->argument_count && !repeats && *at != '\0' && *at != '\n'; i++) {
        size_t length = strcspn(at, " \n");
        size_t from = at[0] == '[';
        size_t to = from + strcspn(at + from, "].");

        repeats = memmem(at, length, "...", 3) != NULL;
        snprintf(kind, sizeof(kind), "%.*s", (int)((to < length ? to : length) - from), at + from);
        if (i < line->argument_count && (at[length] != ' ') && !repeats)
            return; /* no further argument is wanted */
        at += length + (at[length] == ' ');
    }
    offer->is_argument = !line->options_ended;
    offer_kind(line, offer, kind);
}

static bool offer_option(const struct argp_option *option, void *context)
{
    char word[80];

    if (option->name == NULL || (option->flags & OPTION_HIDDEN) != 0)
        return false;
    snprintf(word, sizeof(word), "--%s%s", option->name,
             option->arg != NULL && (option->flags & OPTION_ARG_OPTIONAL) == 0 ? "=" : "");
    offer_word(context, word, strlen(word), option->doc);
    return false;
}

/* --name=VALUE that is being typed. */
static void offer_value(const struct line *line, struct offer *offer, const char *typed)
{
    const char *equals = strchr(typed, '=');
    struct wanted_option wanted = {.name = typed + 2, .length = (size_t)(equals - typed) - 2};
    char prefix[80];

    if (!each_option(line, match_option, &wanted) || wanted.found->arg == NULL)
        return;
    snprintf(prefix, sizeof(prefix), "%.*s", (int)(equals - typed) + 1, typed);
    offer->prefix = prefix;
    offer->typed = equals + 1;
    offer_kind(line, offer, wanted.found->arg);
    offer->prefix = "";
}

void complete_print(char **words, unsigned word_count, unsigned current)
{
    struct line line = {0};
    char nothing[] = "";
    char *typed = current < word_count ? words[current] : nothing;
    struct offer offer = {.prefix = "", .typed = typed};

    for (unsigned i = 1; i < current && i < word_count; i++)
        take_word(&line, words[i]);
    if (line.command == &cmd_bench)
        cmd_bench_complete(typed);
    else if (line.pending != NULL)
        offer_kind(&line, &offer, line.pending->arg);
    else if (!line.options_ended && strncmp(typed, "--", 2) == 0 && strchr(typed, '=') != NULL)
        offer_value(&line, &offer, typed);
    else if (!line.options_ended && typed[0] == '-')
        (void)each_option(&line, offer_option, &offer);
    else if (line.command == NULL)
        offer_command_words(line.first_word, &offer);
    else
        offer_argument(&line, &offer);
}
