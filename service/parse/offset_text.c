#include "service/parse/offset_text.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <walrus/walrus.h>

#include "service/parse/time_text.h"
#include "service/parse/words.h"

#define DIGITS "0123456789"

static const char unknown_position[] = "expected start, end, a sequence number, +N, -N, an age such as -1.5h, now, or "
                                       "a time such as 2026-01-31T12:00+01:00";

static bool is_number(const char *text)
{
    return text[0] != '\0' && text[strspn(text, DIGITS)] == '\0';
}

static const char *parse_count(const char *text, enum offset_kind kind, struct offset *offset)
{
    errno = 0;
    *offset = (struct offset){kind, strtoull(text, NULL, 10)};
    return errno == 0 ? NULL : "the number is too large";
}

/* The unit is required: without one, -10 counts entries. */
static const char *parse_age(const char *text, struct offset *offset)
{
    offset->kind = OFFSET_AGO;
    return walrus_duration_parse(text, 0, &offset->value, NULL) == WALRUS_OK
               ? NULL
               : "expected an age with a unit, such as -90s, -1.5h or -7days";
}

static const char *parse_word(char *word, size_t length, struct offset *offset)
{
    static const struct {
        const char *word;
        enum offset_kind kind;
    } names[] = {{"start", OFFSET_START}, {"begin", OFFSET_START},   {"beginning", OFFSET_START},
                 {"end", OFFSET_END},     {"stored", OFFSET_STORED}, {"now", OFFSET_AGO}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcasecmp(word, names[i].word) == 0) {
            *offset = (struct offset){names[i].kind, 0};
            return NULL;
        }
    }
    if (is_number(word)) {
        return parse_count(word, OFFSET_SEQUENCE, offset);
    }
    if (word[0] == '+') {
        return is_number(word + 1) ? parse_count(word + 1, OFFSET_PLUS, offset) : unknown_position;
    }
    if (word[0] == '-') {
        return is_number(word + 1) ? parse_count(word + 1, OFFSET_MINUS, offset) : parse_age(word + 1, offset);
    }
    if (length > 4 && strcasecmp(word + length - 4, " ago") == 0) {
        word[length - 4] = '\0';
        return parse_age(word, offset);
    }
    /* Only text that resembles a time gets the time parser's reason. */
    if (word[0] != '@' && (length < 8 || strpbrk(word, DIGITS) == NULL)) {
        return unknown_position;
    }
    offset->kind = OFFSET_TIME;
    return time_text_parse(word, &offset->value);
}

const char *offset_from_text(const void *bytes, size_t length, struct offset *offset)
{
    char word[OFFSET_TEXT_MAX + 1];
    const char *comment = length > 0 ? memchr(bytes, '#', length) : NULL;
    /* Only a comment on the last line is dropped, so that a second position cannot go unnoticed. */
    size_t comment_length = comment != NULL ? length - (size_t)(comment - (const char *)bytes) : 0;
    size_t trimmed = comment_length;
    (void)word_trim(comment, &trimmed);
    if (comment != NULL && comment != bytes && isblank((unsigned char)comment[-1]) &&
        memchr(comment, '\n', trimmed) == NULL) {
        length -= comment_length;
    }
    const char *start = word_trim(bytes, &length);
    if (length >= 2 && (start[0] == '"' || start[0] == '\'') && start[length - 1] == start[0]) {
        start++;
        length -= 2;
    }
    if (length == 0 || length > OFFSET_TEXT_MAX || memchr(start, '\0', length) != NULL) {
        return unknown_position;
    }
    memcpy(word, start, length);
    word[length] = '\0';
    return parse_word(word, length, offset);
}

/* "2026-01-31T12:00:75" has wrong seconds. It is not a range that ends at sequence 75. */
static bool splits_seconds(const char *text, const char *colon)
{
    return colon - text > 3 && strchr(text, ':') == colon - 3 && strlen(colon + 1) == 2 && is_number(colon + 1);
}

/* Times contain colons too. Of the splits that give two valid positions, the one with the longest A is used. */
const char *offset_range_from_text(const char *text, struct offset *from, struct offset *to)
{
    const char *reason = offset_from_text(text, strlen(text), from);
    *to = (struct offset){OFFSET_END, 0};
    if (reason == NULL) {
        return NULL;
    }
    for (size_t at = strlen(text); at-- > 0;) {
        if (text[at] != ':' || splits_seconds(text, text + at)) {
            continue;
        }
        *from = (struct offset){OFFSET_START, 0};
        *to = (struct offset){OFFSET_END, 0};
        if (at > 0 && offset_from_text(text, at, from) != NULL) {
            continue;
        }
        reason = text[at + 1] != '\0' ? offset_from_text(text + at + 1, strlen(text + at + 1), to) : NULL;
        if (reason == NULL) {
            break;
        }
    }
    return reason;
}

enum offset_result offset_resolve(const struct offset *offset, const struct offset_origin *origin, uint64_t *value)
{
    bool before = false;
    bool after = false;
    switch (offset->kind) {
    case OFFSET_START:
        *value = origin->first_sequence;
        break;
    case OFFSET_END:
        *value = origin->next_sequence;
        break;
    case OFFSET_STORED:
        *value = origin->stored;
        break;
    case OFFSET_SEQUENCE:
        *value = offset->value;
        break;
    case OFFSET_PLUS:
        after = __builtin_add_overflow(origin->plus, offset->value, value);
        break;
    case OFFSET_MINUS:
        before = __builtin_sub_overflow(origin->minus, offset->value, value);
        break;
    case OFFSET_TIME:
        *value = offset->value;
        return OFFSET_SEEK_TIME;
    case OFFSET_AGO:
        *value = offset->value < origin->now_ns ? origin->now_ns - offset->value : 0;
        return OFFSET_SEEK_TIME;
    }
    if (before || (!after && *value < origin->first_sequence)) {
        *value = origin->first_sequence;
        return OFFSET_BEFORE_FIRST;
    }
    if (after || *value > origin->next_sequence) {
        *value = origin->next_sequence;
        return OFFSET_AFTER_END;
    }
    return OFFSET_FOUND;
}
