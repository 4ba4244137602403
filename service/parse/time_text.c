#include "service/parse/time_text.h"

#include <ctype.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include <walrus/walrus.h>
#include <walrus/walrus_daemon.h>

#include "service/parse/calendar.h"
#include "service/parse/local_zone.h"

#define NS_PER_SECOND UINT64_C(1000000000)
#define SECONDS_MAX (INT64_MAX / NS_PER_SECOND)
#define DIGITS "0123456789"
#define ZONE_NAME_MAX 6
#define AGE_TEXT_MAX 96
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

const char time_text_invalid_tz[] = "TZ names no time zone that this machine has; correct TZ, install tzdata, or write "
                                    "a time with an offset, such as 2026-01-31T12:00+01:00";

static void put_digits(char *end, unsigned value, int count)
{
    for (int i = 0; i < count; i++) {
        *--end = (char)('0' + value % 10);
        value /= 10;
    }
}

/* This runs once per entry of a listing, and strftime(3) is several times slower. */
const char *time_text(uint64_t time_ns, char text[TIME_TEXT_MAX])
{
    static const char pattern[] = "0000-00-00T00:00:00.000000000Z";
    time_t seconds = (time_t)(time_ns / NS_PER_SECOND);
    struct tm parts;
    if (time_ns == UINT64_MAX || gmtime_r(&seconds, &parts) == NULL) {
        memcpy(text, "-", 2);
        return text;
    }
    memcpy(text, pattern, sizeof pattern);
    put_digits(text + 4, (unsigned)parts.tm_year + 1900, 4);
    put_digits(text + 7, (unsigned)parts.tm_mon + 1, 2);
    put_digits(text + 10, (unsigned)parts.tm_mday, 2);
    put_digits(text + 13, (unsigned)parts.tm_hour, 2);
    put_digits(text + 16, (unsigned)parts.tm_min, 2);
    put_digits(text + 19, (unsigned)parts.tm_sec, 2);
    put_digits(text + 29, (unsigned)(time_ns % NS_PER_SECOND), 9);
    return text;
}

/* The text that is left, and the fields found so far. A take_*() function that returns false has consumed nothing. */
struct scan {
    const char *at;
    int year, month, day; /* month from 1 */
    bool lacks_year;
    int hour, minute, second;
    uint64_t fraction_ns;
    bool has_zone;
    long seconds_east;
    char zone_name[ZONE_NAME_MAX + 1];
};

static bool take_char(struct scan *scan, const char *any_of)
{
    if (*scan->at == '\0' || strchr(any_of, *scan->at) == NULL) {
        return false;
    }
    scan->at++;
    return true;
}

/* Some locales put a narrow no-break space before AM and PM. */
static void skip_spaces(struct scan *scan)
{
    for (;;) {
        scan->at += strspn(scan->at, " \t");
        if (strncmp(scan->at, "\xe2\x80\xaf", 3) != 0) {
            return;
        }
        scan->at += 3;
    }
}

static int take_digits(struct scan *scan, size_t count)
{
    int value = 0;
    for (size_t i = 0; i < count; i++) {
        value = value * 10 + (*scan->at++ - '0');
    }
    return value;
}

static bool take_number(struct scan *scan, size_t digits_min, size_t digits_max, int *value)
{
    size_t digits = strspn(scan->at, DIGITS);
    if (digits < digits_min || digits > digits_max) {
        return false;
    }
    *value = take_digits(scan, digits);
    return true;
}

/* `date -Ins` writes a comma. */
static void take_fraction(struct scan *scan)
{
    if ((scan->at[0] != '.' && scan->at[0] != ',') || !isdigit((unsigned char)scan->at[1])) {
        return;
    }
    scan->at++;
    for (uint64_t scale = NS_PER_SECOND / 10; isdigit((unsigned char)*scan->at); scale /= 10) {
        scan->fraction_ns += (uint64_t)take_digits(scan, 1) * scale;
    }
}

static size_t letters(const char *text)
{
    size_t count = 0;
    while (isalpha((unsigned char)text[count])) {
        count++;
    }
    return count;
}

/* Takes one of the names or an abbreviation of three letters or more. Returns its index + 1, or 0. */
static int take_name(struct scan *scan, const char *const names[], size_t count)
{
    size_t length = letters(scan->at);
    for (size_t i = 0; i < count; i++) {
        if ((length >= 3 || length == strlen(names[i])) && strncasecmp(scan->at, names[i], length) == 0) {
            scan->at += length;
            (void)take_char(scan, ",");
            skip_spaces(scan);
            return (int)i + 1;
        }
    }
    return 0;
}

/* Takes a whole word and the spaces after it. */
static bool take_word(struct scan *scan, const char *word)
{
    size_t length = letters(scan->at);
    if (length != strlen(word) || strncasecmp(scan->at, word, length) != 0) {
        return false;
    }
    scan->at += length;
    skip_spaces(scan);
    return true;
}

/* 12:00, 12:00:30 or 12:00:30.5, and then AM or PM. With one of those, the hour is enough. */
static bool take_clock(struct scan *scan)
{
    static const char *const halves[] = {"am", "pm"};
    struct scan next = *scan;
    if (!take_number(&next, 1, 2, &next.hour)) {
        return false;
    }
    bool has_minute = take_char(&next, ":");
    if (has_minute && !take_number(&next, 1, 2, &next.minute)) {
        return false;
    }
    if (take_char(&next, ":")) {
        if (!take_number(&next, 1, 2, &next.second)) {
            return false;
        }
        take_fraction(&next);
    }
    skip_spaces(&next);
    int half = take_name(&next, halves, COUNT(halves));
    if (half != 0 ? next.hour > 12 : !has_minute) {
        return false;
    }
    if (half != 0) {
        next.hour = next.hour % 12 + (half == 2 ? 12 : 0);
    }
    *scan = next;
    return true;
}

/* +01, +0100 or +01:00. */
static bool take_zone_offset(struct scan *scan)
{
    struct scan next = *scan;
    int minutes = 0;
    if (!take_char(&next, "+-")) {
        return false;
    }
    size_t digits = strspn(next.at, DIGITS);
    if (digits != 2 && digits != 4) {
        return false;
    }
    int hours = take_digits(&next, 2);
    if ((digits == 4 || take_char(&next, ":")) && !take_number(&next, 2, 2, &minutes)) {
        return false;
    }
    if (hours > 23 || minutes > 59) {
        return false;
    }
    next.seconds_east = (hours * 60L + minutes) * (*scan->at == '-' ? -60 : 60);
    *scan = next;
    return true;
}

static bool take_zone_name(struct scan *scan, char name[ZONE_NAME_MAX + 1])
{
    size_t length = letters(scan->at);
    if (length == 0 || length > ZONE_NAME_MAX) {
        return false;
    }
    memcpy(name, scan->at, length);
    name[length] = '\0';
    scan->at += length;
    return true;
}

/* An offset, a name, GMT+0100, or an offset and its name as in "+0100 CET". There, the offset decides. */
static bool take_zone(struct scan *scan)
{
    char ignored[ZONE_NAME_MAX + 1];
    bool found = true;
    if (take_zone_offset(scan)) {
        if (take_char(scan, " ")) {
            (void)take_zone_name(scan, ignored);
        }
    } else if (take_zone_name(scan, scan->zone_name)) {
        if (strcasecmp(scan->zone_name, "GMT") == 0 || strcasecmp(scan->zone_name, "UTC") == 0) {
            (void)take_zone_offset(scan);
        }
    } else {
        found = false;
    }
    skip_spaces(scan);
    scan->has_zone = scan->has_zone || found;
    return found;
}

/* 20260131, 20260131T1200 or 20260131T120000. The T may be missing, or be followed by 12:00. */
static bool take_compact(struct scan *scan)
{
    scan->year = take_digits(scan, 4);
    scan->month = take_digits(scan, 2);
    scan->day = take_digits(scan, 2);
    bool needs_time = take_char(scan, "Tt_");
    skip_spaces(scan);
    size_t digits = strspn(scan->at, DIGITS);
    if (digits == 4 || digits == 6) {
        scan->hour = take_digits(scan, 2);
        scan->minute = take_digits(scan, 2);
        scan->second = take_digits(scan, digits - 4);
        take_fraction(scan);
        skip_spaces(scan);
    } else if (!take_clock(scan) && needs_time) {
        return false;
    }
    (void)take_zone(scan);
    return true;
}

static bool take_iso(struct scan *scan)
{
    if (!take_number(scan, 4, 4, &scan->year) || !take_char(scan, "-/") || !take_number(scan, 1, 2, &scan->month) ||
        !take_char(scan, "-/") || !take_number(scan, 1, 2, &scan->day)) {
        return false;
    }
    bool needs_time = take_char(scan, "Tt_");
    skip_spaces(scan);
    if (!take_clock(scan) && needs_time) {
        /* `date -Ihours` writes an hour without minutes, and always a zone. */
        return take_number(scan, 2, 2, &scan->hour) && take_zone(scan);
    }
    (void)take_zone(scan);
    return true;
}

/*
 * The month has a name, so the order of the fields leaves no doubt. The year stands before or after the time, or is
 * missing as in syslog. A web server writes 31/Jan/2026:12:00:00 +0100.
 */
static bool take_english(struct scan *scan)
{
    static const char *const months[] = {"january", "february", "march",     "april",   "may",      "june",
                                         "july",    "august",   "september", "october", "november", "december"};
    static const char *const ordinals[] = {"st", "nd", "rd", "th"};
    scan->month = take_name(scan, months, COUNT(months));
    if (!take_number(scan, 1, 2, &scan->day)) {
        return false;
    }
    (void)take_name(scan, ordinals, COUNT(ordinals));
    bool is_joined = scan->month == 0 && take_char(scan, "/-");
    (void)take_char(scan, ",.");
    skip_spaces(scan);
    if (scan->month == 0 && (scan->month = take_name(scan, months, COUNT(months))) == 0) {
        return false;
    }
    (void)take_char(scan, is_joined ? "/-" : "");
    bool has_year = take_number(scan, 4, 4, &scan->year);
    (void)take_char(scan, is_joined ? ",:" : ",");
    skip_spaces(scan);
    (void)take_word(scan, "at");
    (void)take_clock(scan);
    bool has_zone = take_zone(scan);
    scan->lacks_year = !has_year && !take_number(scan, 4, 4, &scan->year);
    skip_spaces(scan);
    if (!has_zone) {
        (void)take_zone(scan);
    }
    return true;
}

static bool find_local_zone(const char *name, const struct tm *parts, long *seconds_east)
{
    for (int summer = 0; summer < 2; summer++) {
        struct tm local = *parts;
        local.tm_isdst = summer;
        if (mktime(&local) != (time_t)-1 && local.tm_zone != NULL && strcasecmp(local.tm_zone, name) == 0) {
            *seconds_east = local.tm_gmtoff;
            return true;
        }
    }
    return false;
}

static bool find_zone(const char *name, const struct tm *parts, long *seconds_east)
{
    static const struct {
        const char *name;
        int minutes_east;
    } zones[] = {{"WET", 0},    {"WEST", 60},   {"CET", 60},    {"CEST", 120}, {"EET", 120},  {"EEST", 180},
                 {"MSK", 180},  {"SAST", 120},  {"HKT", 480},   {"JST", 540},  {"KST", 540},  {"AWST", 480},
                 {"ACST", 570}, {"ACDT", 630},  {"AEST", 600},  {"AEDT", 660}, {"NZST", 720}, {"NZDT", 780},
                 {"EST", -300}, {"EDT", -240},  {"CDT", -300},  {"MST", -420}, {"MDT", -360}, {"PST", -480},
                 {"PDT", -420}, {"AKST", -540}, {"AKDT", -480}, {"HST", -600}};
    static const char *const utc[] = {"", "Z", "UT", "UTC", "GMT"};
    for (size_t i = 0; i < COUNT(utc); i++) {
        if (strcasecmp(name, utc[i]) == 0) {
            return true;
        }
    }
    if (find_local_zone(name, parts, seconds_east)) {
        return true;
    }
    for (size_t i = 0; i < COUNT(zones); i++) {
        if (strcasecmp(name, zones[i].name) == 0) {
            *seconds_east = zones[i].minutes_east * 60L;
            return true;
        }
    }
    return false;
}

static enum time_doubt convert_local(int64_t clock_seconds, int64_t *seconds)
{
    switch (local_zone_find(clock_seconds, seconds)) {
    case LOCAL_NEVER:
        return TIME_SKIPPED;
    case LOCAL_TWICE:
        return TIME_REPEATED;
    case LOCAL_ONCE:
        break;
    }
    return TIME_CERTAIN;
}

static const char *convert(struct scan *scan, struct typed_time *time)
{
    if (scan->month < 1 || scan->month > 12 || scan->day < 1 ||
        scan->day > calendar_days_in_month(scan->year, scan->month)) {
        return "that date does not exist";
    }
    if (scan->hour > 23 || scan->minute > 59 || scan->second > 60) {
        return "that time of day does not exist";
    }
    const struct tm parts = {.tm_year = scan->year - 1900,
                             .tm_mon = scan->month - 1,
                             .tm_mday = scan->day,
                             .tm_hour = scan->hour,
                             .tm_min = scan->minute};
    int64_t midnight = calendar_days_since_1970(scan->year, scan->month, scan->day) * 24 * 3600;
    int64_t seconds = midnight + scan->hour * 3600L + scan->minute * 60L + scan->second;
    if (time->form == TIME_LOCAL_DATE || time->form == TIME_LOCAL_DAY) {
        if (!local_zone_is_valid()) {
            return time_text_invalid_tz;
        }
        time->doubt = convert_local(seconds, &seconds);
    } else if (find_zone(scan->zone_name, &parts, &scan->seconds_east)) {
        seconds -= scan->seconds_east;
    } else {
        return "the time zone name is unknown or ambiguous; use an offset such as +01:00";
    }
    if (seconds < 0) {
        return "the time is before 1970";
    }
    /* A time that does not fit is still later than every entry. */
    uint64_t whole_seconds = (uint64_t)seconds < SECONDS_MAX ? (uint64_t)seconds : SECONDS_MAX;
    time->time_ns = whole_seconds * NS_PER_SECOND + (time->doubt == TIME_SKIPPED ? 0 : scan->fraction_ns);
    return NULL;
}

static const char *parse_epoch(struct scan *scan, uint64_t *time_ns)
{
    uint64_t seconds = 0;
    if (!isdigit((unsigned char)*scan->at)) {
        return "expected seconds since 1970 after @";
    }
    while (isdigit((unsigned char)*scan->at)) {
        seconds = seconds * 10 + (uint64_t)take_digits(scan, 1);
        if (seconds > SECONDS_MAX) {
            return "the number after @ is too large; it counts seconds, not milliseconds";
        }
    }
    take_fraction(scan);
    *time_ns = seconds * NS_PER_SECOND + scan->fraction_ns;
    return *scan->at == '\0' ? NULL : "expected seconds since 1970 after @";
}

uint64_t time_after(uint64_t time_ns, uint64_t duration_ns)
{
    const uint64_t latest_ns = SECONDS_MAX * NS_PER_SECOND;
    return time_ns < latest_ns && duration_ns < latest_ns - time_ns ? time_ns + duration_ns : latest_ns;
}

/* The local date, `days_ahead` from today. Days are counted in the calendar, because one may have 23 or 25 hours. */
static struct scan local_date(uint64_t now_ns, int days_ahead)
{
    int64_t now_seconds = (int64_t)(now_ns / NS_PER_SECOND);
    time_t clock_seconds = (time_t)(now_seconds + local_zone_seconds_east(now_seconds) + days_ahead * 24 * 3600L);
    struct tm date = {0};
    (void)gmtime_r(&clock_seconds, &date);
    return (struct scan){.year = date.tm_year + 1900, .month = date.tm_mon + 1, .day = date.tm_mday};
}

/* Months and years are those of the calendar. A day that the other month lacks becomes its last. */
static bool parse_months(const char *text, uint64_t now_ns, int direction, uint64_t *distance_ns)
{
    struct scan scan = {.at = text};
    int count = 0;
    if (!take_number(&scan, 1, 3, &count)) {
        return false;
    }
    skip_spaces(&scan);
    bool is_months = take_word(&scan, "mo") || take_word(&scan, "month") || take_word(&scan, "months");
    bool is_years = !is_months && (take_word(&scan, "y") || take_word(&scan, "year") || take_word(&scan, "years"));
    const struct scan today = local_date(now_ns, 0);
    int months = today.year * 12 + today.month - 1 + direction * count * (is_years ? 12 : 1);
    int last_day = calendar_days_in_month(months / 12, months % 12 + 1);
    int64_t days = calendar_days_since_1970(months / 12, months % 12 + 1, today.day < last_day ? today.day : last_day) -
                   calendar_days_since_1970(today.year, today.month, today.day);
    uint64_t seconds = (uint64_t)llabs(days) * 24 * 3600;
    *distance_ns = (seconds < SECONDS_MAX ? seconds : SECONDS_MAX) * NS_PER_SECOND;
    return (is_months || is_years) && *scan.at == '\0';
}

/* The unit is required, because a position such as -10 or +10 counts entries. */
static bool parse_distance(const char *text, uint64_t now_ns, int direction, struct typed_time *time)
{
    return walrus_duration_parse(text, 0, &time->distance_ns, NULL) == WALRUS_OK ||
           parse_months(text, now_ns, direction, &time->distance_ns);
}

/* A retention refuses the same spellings, so this asks its parser. */
static bool may_mean_months(const char *duration)
{
    char age[AGE_TEXT_MAX + sizeof "age:"];
    struct walrus_retention retention;
    (void)snprintf(age, sizeof age, "age:%s", duration);
    return walrus_retention_parse(age, &retention, NULL) != WALRUS_OK;
}

static const char *parse_ago(const char *duration, uint64_t now_ns, struct typed_time *time)
{
    if (!parse_distance(duration, now_ns, -1, time)) {
        return "expected an age with a unit, such as -90s, -1.5h, -7days or -1month";
    }
    time->form = TIME_AGO;
    time->doubt = time->distance_ns > 0 && may_mean_months(duration) ? TIME_MAY_MEAN_MONTHS : TIME_CERTAIN;
    time->time_ns = time->distance_ns < now_ns ? now_ns - time->distance_ns : 0;
    return NULL;
}

static const char *parse_ahead(const char *duration, uint64_t now_ns, struct typed_time *time)
{
    if (!parse_distance(duration, now_ns, 1, time)) {
        return "expected a duration with a unit after +, such as +90s, +1.5h or +7days";
    }
    time->form = TIME_AHEAD;
    time->time_ns = time_after(now_ns, time->distance_ns);
    return NULL;
}

/* For "2 hours ago", copies "2 hours" and returns true. */
static bool cut_ago(const char *text, char age[AGE_TEXT_MAX + 1])
{
    static const char suffix[] = " ago";
    size_t length = strlen(text);
    if (length <= strlen(suffix) || length > AGE_TEXT_MAX) {
        return false;
    }
    length -= strlen(suffix);
    if (strcasecmp(text + length, suffix) != 0) {
        return false;
    }
    memcpy(age, text, length);
    age[length] = '\0';
    return true;
}

static bool take_day_word(struct scan *scan, int *days_ahead)
{
    static const char *const words[] = {"yesterday", "today", "tomorrow"};
    for (size_t i = 0; i < COUNT(words); i++) {
        if (take_word(scan, words[i])) {
            *days_ahead = (int)i - 1;
            return true;
        }
    }
    return false;
}

static const char *convert_on_local_day(struct scan *scan, int days_ahead, const struct time_context *context,
                                        struct typed_time *time)
{
    const struct scan date = local_date(context->now_ns, days_ahead);
    scan->year = date.year;
    scan->month = date.month;
    scan->day = date.day;
    time->form = TIME_LOCAL_DAY;
    return convert(scan, time);
}

/* What follows yesterday, today or tomorrow. */
static const char *parse_after_day_word(struct scan *scan, int days_ahead, const struct time_context *context,
                                        struct typed_time *time)
{
    bool needs_clock = take_word(scan, "at");
    bool has_clock = take_clock(scan);
    (void)take_word(scan, "local");
    if (*scan->at != '\0' || (needs_clock && !has_clock)) {
        return "only a local time of day can follow yesterday, today or tomorrow, as in 'yesterday 09:00'";
    }
    return convert_on_local_day(scan, days_ahead, context, time);
}

/* What follows a time of day that starts the text. In another zone, even the day would be a guess. */
static const char *parse_after_clock(struct scan *scan, const struct time_context *context, struct typed_time *time)
{
    int days_ahead = 0;
    const bool has_day = take_day_word(scan, &days_ahead);
    (void)take_word(scan, "local");
    if (*scan->at != '\0') {
        return "a date and a zone go around the time of day, as in '2026-01-31 09:30 UTC'";
    }
    const char *problem = convert_on_local_day(scan, days_ahead, context, time);
    if (problem == nullptr && context->looks_ahead && !has_day && time->time_ns < context->now_ns) {
        return convert_on_local_day(scan, 1, context, time);
    }
    return problem;
}

/* The year that puts the month into the past or the future, as the caller expects, or at most one month beyond now. */
static int choose_year(int month, const struct time_context *context)
{
    const struct scan today = local_date(context->now_ns, 0);
    int earliest = today.year * 12 + today.month - 1 - (context->looks_ahead ? 1 : 10);
    return earliest / 12 + (month - 1 < earliest % 12);
}

static const char *parse_date(struct scan *scan, const struct time_context *context, struct typed_time *time)
{
    static const char *const days[] = {"monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"};
    bool found;
    (void)take_name(scan, days, COUNT(days));
    size_t digits = strspn(scan->at, DIGITS);
    if (digits == 8 || digits == 12 || digits == 14) {
        found = take_compact(scan);
    } else if (digits == 4) {
        found = take_iso(scan);
    } else if (digits > 0 && scan->at[digits] != '\0' && strchr("/.-", scan->at[digits]) != NULL &&
               isdigit((unsigned char)scan->at[digits + 1]) && strpbrk(scan->at + digits + 1, "/.-") != NULL) {
        return "the order of day and month is ambiguous; write the date as YYYY-MM-DD";
    } else {
        found = take_english(scan);
    }
    if (!found || *scan->at != '\0') {
        return TIME_TEXT_EXPECTED ", or now, 11:15, 'Jan 5', +1h or 'tomorrow 09:00'";
    }
    if (scan->lacks_year) {
        scan->year = choose_year(scan->month, context);
    }
    if (!scan->has_zone || strcasecmp(scan->zone_name, "local") == 0) {
        time->form = TIME_LOCAL_DATE;
    }
    return convert(scan, time);
}

const char *time_text_parse(const char *text, const struct time_context *context, struct typed_time *time)
{
    struct scan scan = {.at = text};
    char age[AGE_TEXT_MAX + 1];
    int days_ahead;
    *time = (struct typed_time){.doubt = TIME_CERTAIN, .form = TIME_ABSOLUTE};
    skip_spaces(&scan);
    if (take_char(&scan, "@")) {
        return parse_epoch(&scan, &time->time_ns);
    }
    if (take_char(&scan, "+")) {
        return parse_ahead(scan.at, context->now_ns, time);
    }
    if (take_char(&scan, "-")) {
        return parse_ago(scan.at, context->now_ns, time);
    }
    if (strcasecmp(text, "now") == 0) {
        return parse_ago("0s", context->now_ns, time);
    }
    if (cut_ago(text, age)) {
        return parse_ago(age, context->now_ns, time);
    }
    if (take_day_word(&scan, &days_ahead)) {
        return parse_after_day_word(&scan, days_ahead, context, time);
    }
    /* 1:5 looks more like a range than like five past one. */
    bool is_doubtful = strchr(scan.at, ':') != NULL && !time_text_starts_with_clock(scan.at);
    if (!is_doubtful && take_clock(&scan)) {
        return parse_after_clock(&scan, context, time);
    }
    return parse_date(&scan, context, time);
}

bool time_text_is_day_word(const char *text)
{
    struct scan scan = {.at = text};
    int days_ahead;
    skip_spaces(&scan);
    return take_day_word(&scan, &days_ahead) && *scan.at == '\0';
}

bool time_text_starts_with_clock(const char *text)
{
    struct scan scan = {.at = text};
    return take_number(&scan, 1, 2, &scan.hour) && take_char(&scan, ":") && take_number(&scan, 2, 2, &scan.minute);
}

void time_text_add(struct buffer *buffer, uint64_t time_ns)
{
    char words[TIME_TEXT_MAX];
    time_text(time_ns, words);
    buffer_append(buffer, words, strlen(words));
}
