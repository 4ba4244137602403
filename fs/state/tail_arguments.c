#include "fs/state/tail_arguments.h"

#include <stdlib.h>
#include <string.h>

/* --follow[=HOW], or any abbreviation: no other option begins with an f. */
static bool is_long_follow(const char *word)
{
    size_t length = strcspn(word, "=");
    return length > 2 && strncmp(word, "--follow", length) == 0;
}

/* The traditional form, such as -20f, +1f or -5cf. */
static bool is_count_with_follow(const char *word)
{
    if (word[0] != '-' && word[0] != '+') {
        return false;
    }
    const char *rest = word + 1 + strspn(word + 1, "0123456789");
    if (rest[0] != '\0' && strchr("bcl", rest[0]) != NULL) {
        rest++;
    }
    return strcmp(rest, "f") == 0;
}

/* Short options, such as -f or -qFn5. What comes after c, n or s is a value. */
static bool has_short_follow(const char *word)
{
    if (word[0] != '-' || word[1] == '-') {
        return false;
    }
    char first = word[strcspn(word, "fFcns")];
    return first == 'f' || first == 'F';
}

bool tail_arguments_follow(FILE *words)
{
    char *word = NULL;
    size_t capacity = 0;
    bool follows = false;
    bool has_more = getdelim(&word, &capacity, '\0', words) > 0; /* the program's name */
    while (has_more && !follows) {
        has_more = getdelim(&word, &capacity, '\0', words) > 0 && strcmp(word, "--") != 0;
        follows = has_more && (is_long_follow(word) || is_count_with_follow(word) || has_short_follow(word));
    }
    free(word);
    return follows;
}
