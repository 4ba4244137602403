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

/* Appends the translation of `pattern`, which has no newline. Returns NULL, or why the pattern is invalid. */
const char *syntax_translate(const struct syntax *syntax, const char *pattern, struct buffer *result);

#endif
