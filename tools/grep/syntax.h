/* syntax.h - translates a pattern of GNU grep into one of PCRE2. No match of the result contains a newline. */
#ifndef WALRUS_GREP_SYNTAX_H
#define WALRUS_GREP_SYNTAX_H

#include "service/base/buffer.h"

enum syntax_kind { SYNTAX_BASIC, SYNTAX_EXTENDED, SYNTAX_FIXED };

struct syntax {
    enum syntax_kind kind;
    bool ignores_case;
    bool is_utf8;
};

/* The longest plain text of each alternative. A line that has none of these clues cannot match. Zero-initialize it. */
struct clues {
    struct buffer text; /* a pattern of PCRE2 */
    bool are_useless;   /* one is so short that most lines have it */
    bool may_backtrack; /* something follows a repetition, so the patterns can be much slower than their clues */
};

/* Appends the translation of `pattern`, which has no newline, and its clues. Returns NULL, or why it is invalid. */
const char *syntax_translate(const struct syntax *syntax, const char *pattern, struct buffer *result,
                             struct clues *clues);

#endif
