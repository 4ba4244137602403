#include "tools/cli/suggest.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "tools/cli/command.h"

#define WORD_MAX 24
#define FAR 100U

/* What other programs call our commands. These come before any comparison of spellings. */
static const struct guess {
    const char *typed;    /* separated by '|' */
    const char *meant[3]; /* ends with NULL */
} guesses[] = {
    {"send|enqueue|publish|pub|push|put|append|write|add|post|submit|insert|emit", {"produce"}},
    {"job add|job create|job submit|job enqueue|job send|job push|topic send|topic write|topic publish|topic produce",
     {"produce"}},
    {"receive|recv|dequeue|pop|pull|poll|take|subscribe|sub|ack|topic consume", {"consume"}},
    {"worker|work|workers|exec|process|job work|job worker", {"consume --exec"}},
    {"run", {"consume --exec", "job run"}},
    {"read|get|fetch|print|replay|topic read|topic cat", {"cat"}},
    {"show|view", {"cat", "topic info"}},
    {"head", {"cat -n"}},
    {"follow|watch|listen|log|logs|topic tail", {"tail -f"}},
    {"retry|requeue|job retry|job requeue|job replay", {"job redrive", "job run"}},
    {"failed|dlq|dead-letters|pending|job status|job show|job info", {"job ls"}},
    {"job rm|job delete|job remove|job kill", {"job cancel"}},
    {"queue|queues", {"topic", "job"}},
    {"consumer|consumers", {"consume", "group"}},
    {"status|health", {"stat", "cluster status"}},
    {"stats|statistics|count|lag", {"stat"}},
    {"monitor", {"top"}},
    {"topic describe|topic show|topic status|topic stat|topic stats", {"topic info"}},
    {"group info|group show|group status|group lag", {"group describe"}},
    {"topic add|topic new", {"topic create"}},
    {"group add|group new", {"group create"}},
    {"mv|topic mv|topic move", {"topic rename"}},
    {"seek|rewind|reset|offset|group reset|group seek|cursor reset|cursor move", {"cursor set"}},
    {"truncate|clear|topic truncate|topic clear|topic trim", {"trim"}},
    {"init|start", {"mount", "serve"}},
    {"server|daemon", {"serve", "mount"}},
    {"unmount|stop|shutdown", {"umount"}},
    {"fsck|repair", {"check"}},
};

static bool is_in_list(const char *list, const char *text)
{
    for (;; list++) {
        size_t length = strcspn(list, "|");

        if (strlen(text) == length && strncasecmp(list, text, length) == 0)
            return true;
        list += length;
        if (*list == '\0')
            return false;
    }
}

static const struct guess *find_guess(const char *first, const char *word)
{
    char typed[2 * WORD_MAX + 2];

    (void)snprintf(typed, sizeof(typed), "%s%s%s", first != NULL ? first : "", first != NULL ? " " : "", word);
    for (size_t i = 0; i < sizeof(guesses) / sizeof(guesses[0]); i++) {
        if (is_in_list(guesses[i].typed, typed))
            return &guesses[i];
    }
    return NULL;
}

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
    static const char *const synonyms[][2] = {{"list", "ls"}, {"delete", "rm"}, {"del", "rm"}, {"remove", "rm"}};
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
    if (second != NULL && distance(word, second) == 0)
        return 0;
    *shown = first_length;
    return distance(word, command->name);
}

static void add_choice(struct buffer *text, bool is_first, const char *name, size_t length)
{
    buffer_printf(text, "%s`walrus %.*s`", is_first ? "; did you mean " : " or ", (int)length, name);
}

/* Returns false if no command is close. */
static bool add_similar(struct buffer *text, const char *first, const char *word)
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
        add_choice(text, last == NULL, name, shown);
        last = name;
    }
    return last != NULL;
}

void suggest_command(struct buffer *text, const char *first, const char *word)
{
    const struct guess *guess = find_guess(first, word);

    for (size_t i = 0; guess != NULL && guess->meant[i] != NULL; i++)
        add_choice(text, i == 0, guess->meant[i], strlen(guess->meant[i]));
    bool has_choice = guess != NULL || add_similar(text, first, word);
    buffer_append(text, has_choice ? "?" : "", has_choice ? 2 : 1);
}
