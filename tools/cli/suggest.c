#include "tools/cli/suggest.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

#include "tools/cli/command.h"

#define WORD_MAX 24
#define FAR 100U

/* Insertions, deletions, replacements and swaps of neighbours, without regard to case. */
static size_t edit_distance(const char *a, size_t a_length, const char *b, size_t b_length)
{
    size_t cost[WORD_MAX + 1][WORD_MAX + 1] = {0};

    for (size_t i = 0; i <= a_length; i++) {
        for (size_t j = 0; j <= b_length; j++) {
            if (i == 0 || j == 0) {
                cost[i][j] = i + j;
                continue;
            }
            size_t replaced = cost[i - 1][j - 1] + (tolower((unsigned char)a[i - 1]) != b[j - 1]);
            size_t skipped = MIN(cost[i - 1][j], cost[i][j - 1]) + 1;
            cost[i][j] = MIN(replaced, skipped);
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                cost[i][j] = MIN(cost[i][j], cost[i - 2][j - 2] + 1);
        }
    }
    return cost[a_length][b_length];
}

/* How far the typed word is from the first word of `name`. */
static size_t distance(const char *typed, const char *name)
{
    static const char *const synonyms[][2] = {{"list", "ls"},     {"delete", "rm"},      {"remove", "rm"},
                                              {"put", "produce"}, {"append", "produce"}, {"unmount", "umount"}};
    size_t typed_length = strlen(typed);
    size_t length = strcspn(name, " ");

    for (size_t i = 0; i < sizeof(synonyms) / sizeof(synonyms[0]); i++) {
        if (strcmp(typed, synonyms[i][0]) == 0 && strcmp(name, synonyms[i][1]) == 0)
            return 0;
    }
    if (typed_length > WORD_MAX || length > WORD_MAX)
        return FAR;
    if (typed_length >= 3 && typed_length < length && strncmp(typed, name, typed_length) == 0)
        return 1;
    size_t edits = edit_distance(typed, typed_length, name, length);
    return edits <= (length > 5 ? 2U : 1U) && edits < typed_length ? edits : FAR;
}

/* Sets *shown to the length of the part of the name that is worth suggesting. */
static size_t rate(const struct command *command, const char *first, const char *word, size_t *shown)
{
    size_t first_length = strcspn(command->name, " ");
    const char *second = command->name[first_length] == ' ' ? command->name + first_length + 1 : NULL;

    *shown = strlen(command->name);
    if (command->hidden)
        return FAR;
    if (first != NULL) {
        bool is_member =
            second != NULL && strlen(first) == first_length && strncmp(command->name, first, first_length) == 0;
        return is_member ? distance(word, second) : FAR;
    }
    /* The benchmarks have names such as "topics", which mean something else on their own. */
    if (second != NULL && distance(word, second) == 0 && strncmp(command->name, "bench ", 6) != 0)
        return 0;
    *shown = first_length;
    return distance(word, command->name);
}

void suggest_command(struct buffer *text, const char *first, const char *word)
{
    const char *last = NULL;
    size_t best = FAR;
    size_t shown;

    for (size_t i = 0; i < command_count; i++) {
        size_t rating = rate(commands[i], first, word, &shown);

        best = MIN(best, rating);
    }
    for (size_t i = 0; best < FAR && i < command_count; i++) {
        const char *name = commands[i]->name;

        if (rate(commands[i], first, word, &shown) != best || (last != NULL && strncmp(last, name, shown + 1) == 0))
            continue;
        buffer_printf(text, "%s`walrus %.*s`", last == NULL ? "; did you mean " : " or ", (int)shown, name);
        last = name;
    }
    buffer_append(text, last != NULL ? "?" : "", last != NULL ? 2 : 1);
}
