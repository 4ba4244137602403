#include "base/value_text.h"

#include <locale.h>
#include <stdlib.h>
#include <string.h>

#define NUMBER_BYTES_MAX 128

struct unit {
    const char *names;
    uint64_t factor;
};

static const struct unit size_units[] = {
    {"|b|byte|bytes", 1},
    {"k|kb|ki|kib", UINT64_C(1) << 10},
    {"m|mb|mi|mib", UINT64_C(1) << 20},
    {"g|gb|gi|gib", UINT64_C(1) << 30},
    {"t|tb|ti|tib", UINT64_C(1) << 40},
    {"p|pb|pi|pib", UINT64_C(1) << 50},
    {NULL, 0},
};

static const struct unit time_units[] = {
    {"ns|nsec|nanosecond|nanoseconds", 1},
    {"us|usec|microsecond|microseconds", 1000},
    {"ms|msec|msecs|millis|millisecond|milliseconds", VALUE_MS_NS},
    {"s|sec|secs|second|seconds", VALUE_SECOND_NS},
    {"m|min|mins|minute|minutes", VALUE_SECOND_NS * 60},
    {"h|hr|hrs|hour|hours", VALUE_SECOND_NS * 3600},
    {"d|day|days", VALUE_SECOND_NS * 86400},
    {"w|week|weeks", VALUE_SECOND_NS * 86400 * 7},
    {NULL, 0},
};

static const struct unit calendar_units[] = {
    {"mo|month|months", VALUE_SECOND_NS * 86400 * 31},
    {"y|yr|yrs|year|years", VALUE_SECOND_NS * 86400 * 366},
    {NULL, 0},
};

static bool is_space(char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static int folded(char c)
{
    if (c == '_')
        return '-';
    return c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c;
}

static struct value_text after(struct value_text text, size_t count)
{
    return (struct value_text){text.bytes + count, text.length - count};
}

static struct value_text trimmed(struct value_text text)
{
    while (text.length > 0 && is_space(text.bytes[0]))
        text = after(text, 1);
    while (text.length > 0 && is_space(text.bytes[text.length - 1]))
        text.length--;
    return text;
}

struct value_text value_text_of(const char *text)
{
    if (!text)
        text = "";
    if (strncmp(text, "\xef\xbb\xbf", 3) == 0)
        text += 3;
    struct value_text value = trimmed((struct value_text){text, strlen(text)});
    bool quoted = value.length >= 2 && (value.bytes[0] == '"' || value.bytes[0] == '\'') &&
                  value.bytes[value.length - 1] == value.bytes[0];
    return quoted ? trimmed((struct value_text){value.bytes + 1, value.length - 2}) : value;
}

static bool starts_with(struct value_text text, const char *word, size_t length)
{
    size_t same = 0;
    while (same < length && same < text.length && folded(text.bytes[same]) == word[same])
        same++;
    return same == length;
}

bool value_text_is(struct value_text text, const char *words)
{
    for (;;) {
        size_t length = strcspn(words, "|");
        if (length == text.length && starts_with(text, words, length))
            return true;
        if (words[length] == '\0')
            return false;
        words += length + 1;
    }
}

bool value_text_skip(struct value_text *text, const char *word)
{
    size_t length = strlen(word);
    if (text->length <= length || !starts_with(*text, word, length) ||
        (text->bytes[length] != ':' && !is_space(text->bytes[length])))
        return false;
    struct value_text rest = trimmed(after(*text, length));
    *text = rest.length > 0 && rest.bytes[0] == ':' ? trimmed(after(rest, 1)) : rest;
    return true;
}

/* Removes a number from the start of the text. A long double holds every uint64_t exactly. */
static bool take_number(struct value_text *text, long double *number)
{
    char copy[NUMBER_BYTES_MAX];
    size_t length = text->length < sizeof(copy) ? text->length : sizeof(copy) - 1;
    memcpy(copy, text->bytes, length);
    copy[length] = '\0';
    const char *digits = copy[0] == '+' ? copy + 1 : copy;
    if (!is_digit(digits[0]) && !(digits[0] == '.' && is_digit(digits[1])))
        return false;
    locale_t plain = newlocale(LC_ALL_MASK, "C", (locale_t)0);
    if (!plain)
        return false;
    char *end;
    *number = strtold_l(digits, &end, plain);
    freelocale(plain);
    *text = trimmed(after(*text, (size_t)(end - copy)));
    return true;
}

static uint64_t factor_of(struct value_text name, const struct unit *units)
{
    while (units->names && !value_text_is(name, units->names))
        units++;
    return units->factor;
}

/* Zero often means "off", so a small positive number must not round to it. */
static enum value_verdict rounded(long double number, uint64_t *result)
{
    if (number > (long double)UINT64_MAX)
        return VALUE_TOO_LARGE;
    uint64_t whole = (uint64_t)number;
    *result = number - (long double)whole >= 0.5L || (whole == 0 && number > 0) ? whole + 1 : whole;
    return VALUE_OK;
}

enum value_verdict value_count(struct value_text text, uint64_t *count)
{
    long double number;
    /* "1.000" is a thousand in much of the world. */
    if (memchr(text.bytes, '.', text.length) || !take_number(&text, &number) || text.length > 0)
        return VALUE_INVALID;
    if (number <= (long double)UINT64_MAX && number > (long double)(uint64_t)number)
        return VALUE_INVALID;
    return rounded(number, count);
}

enum value_verdict value_size(struct value_text text, uint64_t *bytes)
{
    long double number;
    struct value_text unit = text;
    uint64_t factor = take_number(&unit, &number) ? factor_of(unit, size_units) : 0;
    if (factor == 0)
        return VALUE_INVALID;
    if (factor == 1)
        return value_count((struct value_text){text.bytes, text.length - unit.length}, bytes);
    return rounded(number * (long double)factor, bytes);
}

static enum value_verdict read_duration(struct value_text text, uint64_t bare_unit_ns, uint64_t result_unit_ns,
                                        bool has_calendar, uint64_t *duration)
{
    long double total = 0;
    bool first = true;
    bool may_be_months = has_calendar;
    do {
        long double number;
        if (!take_number(&text, &number))
            return VALUE_INVALID;
        struct value_text name = {text.bytes, 0};
        while (name.length < text.length && folded(text.bytes[name.length]) >= 'a' &&
               folded(text.bytes[name.length]) <= 'z')
            name.length++;
        text = trimmed(after(text, name.length));
        if (name.length == 1 && (name.bytes[0] == 'M' || (name.bytes[0] == 'm' && may_be_months)))
            return VALUE_AMBIGUOUS;
        bool bare = first && name.length == 0 && text.length == 0;
        uint64_t factor = bare ? bare_unit_ns : factor_of(name, time_units);
        may_be_months = may_be_months && factor == 0;
        if (factor == 0 && has_calendar)
            factor = factor_of(name, calendar_units);
        if (factor == 0 && !bare)
            return VALUE_INVALID;
        if (factor == 0 && number > 0)
            return VALUE_NO_UNIT;
        total += number * ((long double)factor / (long double)result_unit_ns);
        first = false;
    } while (text.length > 0);
    return rounded(total, duration);
}

enum value_verdict value_duration(struct value_text text, uint64_t bare_unit_ns, uint64_t result_unit_ns,
                                  uint64_t *duration)
{
    return read_duration(text, bare_unit_ns, result_unit_ns, false, duration);
}

enum value_verdict value_age_ms(struct value_text text, uint64_t *age_ms)
{
    return read_duration(text, 0, VALUE_MS_NS, true, age_ms);
}
