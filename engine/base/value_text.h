/* value_text.h - words and numbers with units, as people type them. Nothing here depends on the locale. */
#ifndef WALRUS_BASE_VALUE_TEXT_H
#define WALRUS_BASE_VALUE_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define VALUE_MS_NS UINT64_C(1000000)
#define VALUE_SECOND_NS UINT64_C(1000000000)

/* A part of a string. It is not terminated. */
struct value_text {
    const char *bytes;
    size_t length;
};

enum value_verdict {
    VALUE_OK,
    VALUE_INVALID,
    VALUE_TOO_LARGE,
    VALUE_NO_UNIT,
    VALUE_AMBIGUOUS, /* a duration in "M", or an age in "m", which other programs read as months */
};

/* The text without a byte order mark, surrounding white space and one pair of quotes. NULL counts as "". */
struct value_text value_text_of(const char *text);

/* Whether the text is one of `words`, which are lower case and separated by '|'. Ignores case; '_' matches '-'. */
bool value_text_is(struct value_text text, const char *words);

/* If the text is "WORD:REST" or "WORD REST", replaces it with REST and returns true. */
bool value_text_skip(struct value_text *text, const char *word);

/* A whole number without a unit. */
enum value_verdict value_count(struct value_text text, uint64_t *count);

enum value_verdict value_size(struct value_text text, uint64_t *bytes);

/* A duration in multiples of result_unit_ns, rounded. A bare number counts in bare_unit_ns; 0 requires a unit. */
enum value_verdict value_duration(struct value_text text, uint64_t bare_unit_ns, uint64_t result_unit_ns,
                                  uint64_t *duration);

/*
 * A duration in ms that needs a unit, and may be in months or years. They count as 31 and 366 days. An age frees data,
 * so "m" is ambiguous unless a shorter unit than a month precedes it, as in "1h30m".
 */
enum value_verdict value_age_ms(struct value_text text, uint64_t *age_ms);

#endif
