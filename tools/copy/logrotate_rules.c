#include "tools/copy/logrotate_rules.h"

#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "service/base/buffer.h"

#define SPACES " \t\r\n="

struct rules {
    struct buffer pairs;    /* a pattern and its olddir, each with a NUL */
    struct buffer patterns; /* of the rule that is being read */
    char common[PATH_MAX];  /* the olddir outside all rules, or "" */
    char olddir[PATH_MAX];
    bool is_in_rule;
    unsigned depth; /* of includes */
};

constexpr unsigned DEPTH_MAX = 3;

static void read_files(struct rules *rules, const char *pattern);

/* Cuts the next word off the line, without its quotes. Null at the end. */
static char *take_word(char **line)
{
    char *word = *line + strspn(*line, SPACES);
    const char quote[] = {*word, '\0'};
    const bool is_quoted = *word == '"' || *word == '\'';

    if (*word == '\0' || *word == '#')
        return nullptr;
    word += is_quoted;
    char *end = word + strcspn(word, is_quoted ? quote : SPACES);
    *line = end + (*end != '\0');
    *end = '\0';
    return word;
}

static void end_rule(struct rules *rules)
{
    const struct buffer *patterns = &rules->patterns;

    for (size_t at = 0; at < patterns->length && rules->olddir[0] != '\0'; at += strlen(patterns->chars + at) + 1)
        buffer_printf(&rules->pairs, "%s%c%s%c", patterns->chars + at, '\0', rules->olddir, '\0');
    buffer_clear(&rules->patterns);
    rules->is_in_rule = false;
}

/* The lines of a script name no olddir, but can have braces. Returns whether the next line is one of them. */
static bool take_line(struct rules *rules, char *line, bool is_script) // NOLINT(misc-no-recursion)
{
    char *word = take_word(&line);

    if (word == nullptr || is_script)
        return is_script && (word == nullptr || strcmp(word, "endscript") != 0);
    if (strcmp(word, "olddir") == 0 || strcmp(word, "noolddir") == 0) {
        const char *value = take_word(&line);

        (void)snprintf(rules->is_in_rule ? rules->olddir : rules->common, PATH_MAX, "%s", value ? value : "");
    } else if (strcmp(word, "include") == 0 && rules->depth < DEPTH_MAX) {
        const char *value = take_word(&line);
        char pattern[PATH_MAX];

        if (value != nullptr && value[0] == '/' && snprintf(pattern, sizeof pattern, "%s{,/*}", value) < PATH_MAX)
            read_files(rules, pattern);
    } else if (word[0] == '}') {
        end_rule(rules);
    } else if (word[0] == '/' || word[0] == '{') {
        for (; word != nullptr && !rules->is_in_rule; word = take_word(&line)) {
            const size_t bytes = strcspn(word, "{");

            rules->is_in_rule = word[bytes] == '{';
            if (bytes > 0)
                buffer_printf(&rules->patterns, "%.*s%c", (int)bytes, word, '\0');
            memcpy(rules->olddir, rules->common, PATH_MAX);
        }
    }
    return word != nullptr &&
           (strcmp(word, "prerotate") == 0 || strcmp(word, "postrotate") == 0 || strcmp(word, "firstaction") == 0 ||
            strcmp(word, "lastaction") == 0 || strcmp(word, "preremove") == 0);
}

static void read_files(struct rules *rules, const char *pattern) // NOLINT(misc-no-recursion)
{
    glob_t files = {};
    char *line = nullptr;
    size_t capacity = 0;

    rules->depth++;
    (void)glob(pattern, GLOB_BRACE, nullptr, &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        FILE *file = fopen(files.gl_pathv[i], "re");

        if (file == nullptr)
            continue;
        for (bool is_script = false; getline(&line, &capacity, file) > 0;)
            is_script = take_line(rules, line, is_script);
        end_rule(rules);
        (void)fclose(file);
    }
    free(line);
    globfree(&files);
    rules->depth--;
}

static struct buffer read_pairs(void)
{
    struct rules rules = {};

    read_files(&rules, "/etc/{logrotate.conf,logrotate.d/*}");
    buffer_free(&rules.patterns);
    return rules.pairs;
}

char *logrotate_old_path(const char *path)
{
    static struct buffer pairs;
    static bool has_read;
    const char *name = basename(path);
    char *old_path = nullptr;

    if (!has_read)
        pairs = read_pairs();
    has_read = true;
    for (size_t at = 0; at < pairs.length && !pairs.failed;) {
        const char *pattern = pairs.chars + at;
        const char *olddir = pattern + strlen(pattern) + 1;
        size_t bytes = strlen(olddir);

        at += strlen(pattern) + bytes + 2;
        if (fnmatch(pattern, path, FNM_PATHNAME | FNM_PERIOD) != 0)
            continue;
        while (bytes > 0 && olddir[bytes - 1] == '/')
            bytes--;
        const int base_bytes = olddir[0] == '/' ? 0 : (int)(name - path);
        return asprintf(&old_path, "%.*s%.*s/%s", base_bytes, path, (int)bytes, olddir, name) > 0 ? old_path : nullptr;
    }
    return nullptr;
}
