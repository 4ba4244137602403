#include "format/not_before.h"

#define SECOND_NS UINT64_C(1000000000)
#define DAY_SECONDS 86400

struct text {
    const char *next;
    const char *end;
};

/* Takes the next character if it is one of the two. */
static bool take(struct text *text, char one, char other)
{
    bool is_there = text->next < text->end && (*text->next == one || *text->next == other);
    text->next += is_there;
    return is_there;
}

static bool has_digit(const struct text *text)
{
    return text->next < text->end && *text->next >= '0' && *text->next <= '9';
}

static bool take_number(struct text *text, int digits, int64_t most, int64_t *number)
{
    for (*number = 0; digits > 0 && has_digit(text); digits--)
        *number = *number * 10 + (*text->next++ - '0');
    return digits == 0 && *number <= most;
}

/* The fraction is optional. Digits after the ninth are dropped. */
static bool take_fraction(struct text *text, uint64_t *fraction_ns)
{
    if (!take(text, '.', '.'))
        return true;
    bool is_valid = has_digit(text);
    for (uint64_t unit_ns = SECOND_NS / 10; has_digit(text); unit_ns /= 10)
        *fraction_ns += unit_ns * (uint64_t)(*text->next++ - '0');
    return is_valid;
}

static int64_t leap_years_before(int64_t year)
{
    return (year - 1) / 4 - (year - 1) / 100 + (year - 1) / 400;
}

static bool take_date(struct text *text, int64_t *days)
{
    static const int before_month[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    int64_t year = 0;
    int64_t month = 0;
    int64_t day = 0;
    if (!take_number(text, 4, 9999, &year) || !take(text, '-', '-') || !take_number(text, 2, 12, &month) ||
        !take(text, '-', '-') || !take_number(text, 2, 31, &day) || year == 0 || month == 0 || day == 0)
        return false;
    bool is_leap = leap_years_before(year + 1) > leap_years_before(year);
    *days = (year - 1970) * 365 + leap_years_before(year) - leap_years_before(1970) + before_month[month - 1] +
            (is_leap && month > 2) + day - 1;
    return day <= before_month[month] - before_month[month - 1] + (is_leap && month == 2);
}

static bool take_hour_and_minute(struct text *text, int64_t *seconds)
{
    int64_t hour = 0;
    int64_t minute = 0;
    bool is_valid = take_number(text, 2, 23, &hour) && take(text, ':', ':') && take_number(text, 2, 59, &minute);
    *seconds = hour * 3600 + minute * 60;
    return is_valid;
}

static bool take_rfc_3339(struct text *text, int64_t *seconds, uint64_t *fraction_ns)
{
    int64_t days = 0;
    int64_t of_day = 0;
    int64_t second = 0;
    int64_t zone = 0;
    if (!take_date(text, &days) || !take(text, 'T', 't') || !take_hour_and_minute(text, &of_day) ||
        !take(text, ':', ':') || !take_number(text, 2, 60, &second) || !take_fraction(text, fraction_ns))
        return false;
    bool is_west = text->next < text->end && *text->next == '-';
    if (!take(text, 'Z', 'z') && !(take(text, '+', '-') && take_hour_and_minute(text, &zone)))
        return false;
    *seconds = days * DAY_SECONDS + of_day + second + (is_west ? zone : -zone);
    return *seconds >= 0;
}

static bool take_seconds(struct text *text, int64_t *seconds, uint64_t *fraction_ns)
{
    bool is_valid = has_digit(text);
    while (has_digit(text))
        *seconds = (int64_t)min_u64((uint64_t)*seconds * 10 + (uint64_t)(*text->next++ - '0'), INT64_MAX / 10);
    return is_valid && take_fraction(text, fraction_ns);
}

enum not_before_verdict time_header_read(struct walrus_slice metadata, const char *name, uint64_t appended_ns,
                                         uint64_t *time_ns)
{
    struct walrus_slice value = NO_METADATA;
    int64_t seconds = 0;
    uint64_t fraction_ns = 0;
    *time_ns = 0;
    if (!metadata_find_job_header(metadata, name, &value))
        return NOT_BEFORE_OK;
    if (value.length == 0)
        return NOT_BEFORE_MALFORMED;
    struct text text = {value.data, (const char *)value.data + value.length};
    bool is_valid = take(&text, '@', '@') ? take_seconds(&text, &seconds, &fraction_ns)
                                          : take_rfc_3339(&text, &seconds, &fraction_ns);
    if (!is_valid || text.next != text.end)
        return NOT_BEFORE_MALFORMED;
    uint64_t latest = appended_ns / SECOND_NS + (uint64_t)NOT_BEFORE_DAYS_MAX * DAY_SECONDS;
    if ((uint64_t)seconds > min_u64(latest, INT64_MAX / SECOND_NS - 1))
        return NOT_BEFORE_TOO_LATE;
    *time_ns = (uint64_t)seconds * SECOND_NS + fraction_ns;
    return NOT_BEFORE_OK;
}
