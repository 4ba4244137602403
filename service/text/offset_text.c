#include "service/text/offset_text.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define NS_PER_SECOND 1000000000u

#define SECONDS_MAX (INT64_MAX / NS_PER_SECOND)
#define DIGITS "0123456789"

/* Reads ".45" as ns, or nothing; `date -Ins` writes ",45". */
static const char *parse_fraction(const char *text, uint64_t *fraction_ns)
{
    uint64_t scale = NS_PER_SECOND / 10;

    *fraction_ns = 0;
    if (*text != '.' && *text != ',')
        return text;
    for (text++; isdigit((unsigned char)*text); text++, scale /= 10)
        *fraction_ns += (uint64_t)(*text - '0') * scale;
    return text;
}

/* Reads "123" or "123.45" as ns. */
static const char *parse_seconds(const char *text, uint64_t *time_ns)
{
    char *end;
    const char *behind;
    unsigned long long seconds;

    if (!isdigit((unsigned char)text[0]))
        return NULL;
    errno = 0;
    seconds = strtoull(text, &end, 10);
    if (errno != 0 || seconds > SECONDS_MAX)
        return NULL;
    behind = parse_fraction(end, time_ns);
    *time_ns += seconds * NS_PER_SECOND;
    return behind;
}

static int two_digits(const char *text)
{
    return (text[0] - '0') * 10 + text[1] - '0';
}

/* Reads "Z", "+02:00" or "-0530", or nothing, which is UTC too. */
static const char *parse_zone(const char *text, time_t *seconds_east)
{
    const char *minutes;
    size_t digits;

    *seconds_east = 0;
    if (*text == 'Z')
        return text + 1;
    if (*text != '+' && *text != '-')
        return text;
    digits = strspn(text + 1, DIGITS);
    if (digits == 4)
        minutes = text + 3;
    else if (digits == 2 && text[3] == ':' && strspn(text + 4, DIGITS) == 2)
        minutes = text + 4;
    else
        return text;
    if (two_digits(text + 1) > 23 || two_digits(minutes) > 59)
        return text;
    *seconds_east = (two_digits(text + 1) * 60 + two_digits(minutes)) * 60;
    if (*text == '-')
        *seconds_east = -*seconds_east;
    return minutes + 2;
}

/* Reads "12:00", "12:00:30" or "12:00:30.5" behind a date. NULL: it is none. */
static const char *parse_time_of_day(const char *text, struct tm *broken_down, uint64_t *fraction_ns)
{
    const char *end = strptime(text, "%H:%M:%S", broken_down);

    return end != NULL ? parse_fraction(end, fraction_ns) : strptime(text, "%H:%M", broken_down);
}

/* strptime() takes the 31st of any month, and timegm() carries it over into the next. */
static bool is_in_calendar(struct tm date)
{
    int month = date.tm_mon;

    timegm(&date);
    return date.tm_mon == month;
}

static const char *parse_iso(const char *text, uint64_t *time_ns)
{
    struct tm broken_down = {0};
    const char *end = strptime(text, "%Y-%m-%d", &broken_down);
    uint64_t fraction_ns = 0;
    time_t seconds, seconds_east;

    if (end == NULL || !is_in_calendar(broken_down))
        return NULL;
    if (*end == 'T' || *end == ' ')
        end = parse_time_of_day(end + 1, &broken_down, &fraction_ns);
    if (end == NULL)
        return NULL;
    end = parse_zone(end, &seconds_east);
    seconds = timegm(&broken_down) - seconds_east;
    if (seconds < 0)
        return NULL;
    if (seconds > (time_t)SECONDS_MAX) /* later than any entry, which it must stay */
        seconds = SECONDS_MAX;
    *time_ns = (uint64_t)seconds * NS_PER_SECOND + fraction_ns;
    return end;
}

static const char *parse_count(const char *text, uint64_t *count)
{
    char *end;

    if (!isdigit((unsigned char)text[0]))
        return NULL;
    errno = 0;
    *count = strtoull(text, &end, 10);
    return errno == 0 ? end : NULL;
}

const char *offset_text_parse(const char *text, struct offset *offset)
{
    static const struct {
        const char *word;
        enum offset_kind kind;
    } words[] = {{"start", OFFSET_START}, {"begin", OFFSET_START}, {"end", OFFSET_END}, {"stored", OFFSET_STORED}};
    static const struct {
        char unit;
        uint64_t seconds;
    } units[] = {{'s', 1}, {'m', 60}, {'h', 3600}, {'d', 86400}};
    const char *end;

    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        size_t length = strlen(words[i].word);

        if (strncmp(text, words[i].word, length) == 0) {
            offset->kind = words[i].kind;
            return text + length;
        }
    }
    if (text[0] == '@') {
        offset->kind = OFFSET_TIME;
        return parse_seconds(text + 1, &offset->value);
    }
    if (text[0] == '+') {
        offset->kind = OFFSET_PLUS;
        return parse_count(text + 1, &offset->value);
    }
    if (text[0] == '-') {
        offset->kind = OFFSET_MINUS;
        end = parse_count(text + 1, &offset->value);
        for (size_t i = 0; end != NULL && i < sizeof(units) / sizeof(units[0]); i++) {
            if (*end != units[i].unit)
                continue;
            offset->kind = OFFSET_AGO;
            if (offset->value > INT64_MAX / NS_PER_SECOND / units[i].seconds)
                return NULL;
            offset->value *= units[i].seconds * NS_PER_SECOND;
            return end + 1;
        }
        return end;
    }
    if (strspn(text, DIGITS) == 4 && text[4] == '-') {
        offset->kind = OFFSET_TIME;
        return parse_iso(text, &offset->value);
    }
    offset->kind = OFFSET_SEQUENCE;
    return parse_count(text, &offset->value);
}
