/* pattern.h - the patterns of one search, compiled by PCRE2's JIT. Threads share it, and each has a matcher. */
#ifndef WALRUS_GREP_PATTERN_H
#define WALRUS_GREP_PATTERN_H

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "tools/grep/syntax.h"

/* Zero-initialize it, and set the first part. */
struct pattern {
    struct syntax syntax;
    struct buffer texts; /* each ends with a newline */
    bool is_word;
    bool is_line;

    pcre2_code *for_bytes;       /* NULL if the patterns need the other code for ASCII text too */
    pcre2_code *for_utf8;        /* slower; NULL unless the locale uses UTF-8, and that matters */
    pcre2_code *for_valid_utf8;  /* PCRE2's matcher without backtracking refuses the code above */
    pcre2_code *clues_for_bytes; /* these find the lines that are worth trying; NULL: all are */
    pcre2_code *clues_for_utf8;
};

/* Returns NULL, or why the patterns are invalid. */
const char *pattern_compile(struct pattern *pattern);
void pattern_free(struct pattern *pattern);

/* Zero-initialize it, and end it with matcher_free(). */
struct matcher {
    const pcre2_code *code;
    const pcre2_code *plain_code; /* for the matcher without backtracking */
    const pcre2_code *clues;
    pcre2_match_data *data;
    bool is_hard;    /* the JIT has given up on a line of this text, and would waste much time on the next ones */
    bool has_failed; /* a line was too hard, or there is no memory */
};

/* Prepares the matcher for this text and its parts. */
void matcher_choose(struct matcher *matcher, const struct pattern *pattern, const char *text, size_t length);
void matcher_free(struct matcher *matcher);

/* Returns a place in the first line that matches, or `end`. `from` and `end` follow a newline or begin the text. */
const char *matcher_find_line(struct matcher *matcher, const char *from, const char *end);

/* Finds the next match in a line from *start on that is not empty, and the longest of those that begin there. */
bool matcher_find_text(struct matcher *matcher, const char *line, size_t length, size_t *start, size_t *end);

#endif
