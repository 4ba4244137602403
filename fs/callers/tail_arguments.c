#include "fs/callers/tail_arguments.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "service/host/proc.h"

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
static bool has_short_option(const char *word, char option)
{
    return word[0] == '-' && word[1] != '-' && memchr(word, option, strcspn(word, "cns")) != NULL;
}

static enum tail_follows follows_by(const char *word)
{
    if (is_long_follow(word)) {
        return strstr(word, "=n") != NULL ? TAIL_FOLLOWS_NAME : TAIL_FOLLOWS_FILE;
    }
    if (has_short_option(word, 'F')) {
        return TAIL_FOLLOWS_NAME;
    }
    return is_count_with_follow(word) || has_short_option(word, 'f') ? TAIL_FOLLOWS_FILE : TAIL_FOLLOWS_NOTHING;
}

/* Whether the next word is the option's value. An abbreviation is not known, so its value counts as a file. */
static bool awaits_value(const char *word)
{
    size_t before_value = strcspn(word, "cns");
    return word[1] == '-' ? strcmp(word, "--lines") == 0 || strcmp(word, "--bytes") == 0
                          : word[before_value] != '\0' && word[before_value + 1] == '\0';
}

enum tail_follows tail_arguments_read(FILE *words, char only_file[PATH_MAX])
{
    char *word = NULL;
    size_t capacity = 0;
    enum tail_follows follows = TAIL_FOLLOWS_NOTHING;
    unsigned watched_count = 0;
    bool has_options = true;
    bool is_value = false;
    bool has_name = getdelim(&word, &capacity, '\0', words) > 0; /* of the program */
    while (has_name && getdelim(&word, &capacity, '\0', words) > 0) {
        bool is_option = has_options && word[0] == '-' && word[1] != '\0';
        enum tail_follows by_word = has_options ? follows_by(word) : TAIL_FOLLOWS_NOTHING;
        follows = MAX(follows, by_word);
        watched_count += is_option ? strncmp(word, "--p", 3) == 0 : !is_value; /* --pid, or a file */
        if (only_file != nullptr && !is_option && !is_value) {
            (void)snprintf(only_file, PATH_MAX, "%s", word);
        }
        is_value = is_option && awaits_value(word);
        has_options = has_options && strcmp(word, "--") != 0;
    }
    free(word);
    return only_file != nullptr && watched_count != 1 ? TAIL_FOLLOWS_NOTHING : follows;
}

static enum tail_follows read_command_line(pid_t thread_id, char only_file[PATH_MAX])
{
    FILE *words = proc_fopen(thread_id, "cmdline");
    if (words == NULL)
        return TAIL_FOLLOWS_NOTHING;
    enum tail_follows follows = tail_arguments_read(words, only_file);
    (void)fclose(words);
    return follows;
}

enum tail_follows tail_arguments_of(pid_t thread_id)
{
    return read_command_line(thread_id, nullptr);
}

enum tail_follows tail_arguments_of_only_file(pid_t thread_id, char only_file[PATH_MAX])
{
    return read_command_line(thread_id, only_file);
}
