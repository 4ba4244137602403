/*
 * Each form has a fixed place in the line, so a date inside a message is never found. No line fits two forms with
 * different results, and the first bytes rule out most forms, so nothing is remembered between lines.
 *
 * time_text.c is not used here. It accepts whatever a person may type, which is too much and too slow for this job.
 */
#include "service/parse/line_stamp.h"

#include <string.h>

#include "service/parse/calendar.h"

/* Later times do not fit into 63 bits of nanoseconds. */
static constexpr int LAST_YEAR = 2261;

static constexpr char ESCAPE = '\33';

/* The rest of the line. A take_*() function that fails may have consumed some, so callers that go on pass a copy. */
struct text {
    const char *at, *end;
};

struct word {
    char letters[23];
    uint8_t length;
};

#define WORD(literal) {literal, sizeof(literal) - 1}

static bool is_among(const struct word *words, size_t count, const char *text, size_t length)
{
    for (size_t i = 0; i < count; i++) {
        if (words[i].length == length && words[i].letters[0] == text[0] &&
            memcmp(words[i].letters, text, length) == 0) {
            return true;
        }
    }
    return false;
}

static inline bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static inline bool is_letter(char c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

/* Beyond its end, a line reads as newlines. */
static inline char peek(const struct text *text, size_t ahead)
{
    if (ahead >= (size_t)(text->end - text->at)) {
        return '\n';
    }
    return text->at[ahead];
}

static inline bool take(struct text *text, char c)
{
    if (text->at == text->end || *text->at != c) {
        return false;
    }
    text->at++;
    return true;
}

static inline bool take_literal(struct text *text, const char *literal)
{
    const size_t length = strlen(literal);
    if ((size_t)(text->end - text->at) < length || memcmp(text->at, literal, length) != 0) {
        return false;
    }
    text->at += length;
    return true;
}

static inline void skip_blanks(struct text *text)
{
    while (peek(text, 0) == ' ' || peek(text, 0) == '\t') {
        text->at++;
    }
}

/* Goes past the next `c`. */
static bool take_through(struct text *text, char c)
{
    const char *found = memchr(text->at, c, (size_t)(text->end - text->at));
    if (found == nullptr) {
        return false;
    }
    text->at = found + 1;
    return true;
}

static inline size_t count_digits(const struct text *text, size_t from)
{
    size_t count = 0;
    while (is_digit(peek(text, from + count))) {
        count++;
    }
    return count;
}

/* Consumes nothing if it fails. */
static inline bool take_digits(struct text *text, size_t count, int *value)
{
    if ((size_t)(text->end - text->at) < count) {
        return false;
    }
    int sum = 0;
    for (size_t i = 0; i < count; i++) {
        if (!is_digit(text->at[i])) {
            return false;
        }
        sum = sum * 10 + (text->at[i] - '0');
    }
    text->at += count;
    *value = sum;
    return true;
}

/* Takes all digits, as those after a decimal point. */
static uint32_t take_decimals(struct text *text)
{
    static constexpr uint32_t unit_ns[] = {0, 100'000'000, 10'000'000, 1'000'000, 100'000, 10'000, 1000, 100, 10, 1};
    uint32_t value = 0;
    size_t count = 0;
    for (; is_digit(peek(text, 0)); text->at++) {
        if (count < 9) {
            value = value * 10 + (uint32_t)(*text->at - '0');
            count++;
        }
    }
    return value * unit_ns[count];
}

/* In a CSV file, a comma after the seconds begins the next column. */
static bool has_decimal_comma(const struct text *text)
{
    if (peek(text, 0) != ',') {
        return false;
    }
    const size_t digits = count_digits(text, 1);
    const char next = peek(text, 1 + digits);
    const bool ends_like_a_column = next == ',' || next == '.' || next == '\r' || next == '\n';
    return (digits == 3 || digits == 6 || digits == 9) && !ends_like_a_column;
}

/* 09, or 9 with or without a space before it, as MariaDB writes it. */
static inline bool take_hour(struct text *text, int *hour)
{
    if (take_digits(text, 2, hour)) {
        return true;
    }
    (void)take(text, ' ');
    return take_digits(text, 1, hour);
}

/* 10:00:00, 10:00:00.5 or 10:00:00,500 */
static bool take_clock(struct text *text, struct line_stamp *stamp)
{
    int hour;
    int minute;
    int second;
    if (!take_hour(text, &hour) || !take(text, ':') || !take_digits(text, 2, &minute) || !take(text, ':') ||
        !take_digits(text, 2, &second) || is_digit(peek(text, 0))) {
        return false;
    }
    stamp->seconds = hour * 3600 + minute * 60 + second;
    stamp->fraction_ns = 0;
    if ((peek(text, 0) == '.' && is_digit(peek(text, 1))) || has_decimal_comma(text)) {
        text->at++;
        stamp->fraction_ns = take_decimals(text);
    }
    return hour <= 23 && minute <= 59 && second <= 60;
}

static bool ends_word(const struct text *text, size_t ahead)
{
    const char c = peek(text, ahead);
    return c == ' ' || c == '\t' || c == ']' || c == '"' || c == '\r' || c == '\n';
}

static void take_half_of_day(struct text *text, struct line_stamp *stamp)
{
    constexpr int64_t half = 12 * 3600L;
    const bool is_there = peek(text, 2) == 'M' && peek(text, 0) == ' ' && ends_word(text, 3);
    if (is_there && stamp->seconds >= 3600 && stamp->seconds < half + 3600) {
        if (take_literal(text, " AM")) {
            stamp->seconds %= half;
        } else if (take_literal(text, " PM")) {
            stamp->seconds = stamp->seconds % half + half;
        }
    }
}

/* +01:00, +0100 or +01. After a space it could be the message's first number, so it must be an offset in use. */
static bool take_offset(struct text *text, bool is_apart, int *seconds_east)
{
    const int sign = peek(text, 0) == '-' ? -1 : 1;
    int hours;
    int minutes = 0;
    if ((!take(text, '+') && !take(text, '-')) || !take_digits(text, 2, &hours)) {
        return false;
    }
    if (peek(text, 0) == ':' && is_digit(peek(text, 1))) {
        text->at++;
    }
    const bool has_minutes = take_digits(text, 2, &minutes);
    if (is_digit(peek(text, 0)) || hours > 23 || minutes > 59) {
        return false;
    }
    *seconds_east = sign * (hours * 3600 + minutes * 60);
    return !is_apart || (has_minutes && hours <= 14 && minutes % 15 == 0);
}

/* Sets the stamp's kind. Any name but those of UTC is taken for the name of the local zone. */
static void take_zone(struct text *text, struct line_stamp *stamp)
{
    struct text rest = *text;
    const bool is_apart = take(&rest, ' ');
    const bool names_utc = take_literal(&rest, "UTC") || take_literal(&rest, "GMT") ||
                           (!is_apart && (take(&rest, 'Z') || take(&rest, 'z')));
    struct text offset = rest;
    stamp->kind = STAMP_ZONED;
    if (take_offset(&offset, is_apart && !names_utc, &stamp->seconds_east)) {
        *text = offset;
    } else if (names_utc && !is_letter(peek(&rest, 0))) {
        stamp->seconds_east = 0;
        *text = rest;
    } else {
        stamp->kind = STAMP_LOCAL;
    }
}

static bool date_exists(const struct line_stamp *stamp)
{
    const int year = stamp->kind == STAMP_NO_YEAR ? 2000 : stamp->year; /* a year with 29 February */
    return year >= 1970 && year <= LAST_YEAR && stamp->month >= 1 && stamp->month <= 12 && stamp->day >= 1 &&
           stamp->day <= calendar_days_in_month(year, stamp->month);
}

static bool take_weekday(struct text *text)
{
    return take_literal(text, "Mon") || take_literal(text, "Tue") || take_literal(text, "Wed") ||
           take_literal(text, "Thu") || take_literal(text, "Fri") || take_literal(text, "Sat") ||
           take_literal(text, "Sun");
}

/* The sum of the last two letters tells which month it can be. */
#define MONTH_KEY(second, third) (((unsigned)(second) + (unsigned)(third)) % 32)

static inline bool take_month(struct text *text, struct line_stamp *stamp)
{
    static constexpr char names[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
    static constexpr uint8_t months[32] = {
        [MONTH_KEY('a', 'n')] = 1, [MONTH_KEY('e', 'b')] = 2,  [MONTH_KEY('a', 'r')] = 3,  [MONTH_KEY('p', 'r')] = 4,
        [MONTH_KEY('a', 'y')] = 5, [MONTH_KEY('u', 'n')] = 6,  [MONTH_KEY('u', 'l')] = 7,  [MONTH_KEY('u', 'g')] = 8,
        [MONTH_KEY('e', 'p')] = 9, [MONTH_KEY('c', 't')] = 10, [MONTH_KEY('o', 'v')] = 11, [MONTH_KEY('e', 'c')] = 12};
    const size_t month = text->end - text->at >= 3 ? months[MONTH_KEY(text->at[1], text->at[2])] : 0;
    if (month == 0 || memcmp(text->at, names + 3 * (month - 1), 3) != 0) {
        return false;
    }
    stamp->month = (int)month;
    text->at += 3;
    return true;
}

/* 2026-01-31T10:00:00Z or 2026/01/31 10:00:00 */
static bool is_rfc3339(struct text text, struct line_stamp *stamp)
{
    const char separator = peek(&text, 4);
    if ((separator != '-' && separator != '/') || !take_digits(&text, 4, &stamp->year) || !take(&text, separator) ||
        !take_digits(&text, 2, &stamp->month) || !take(&text, separator) || !take_digits(&text, 2, &stamp->day)) {
        return false;
    }
    if ((!take(&text, 'T') && !take(&text, ' ') && !take(&text, 't')) || !take_clock(&text, stamp)) {
        return false;
    }
    take_half_of_day(&text, stamp);
    take_zone(&text, stamp);
    return date_exists(stamp);
}

/* Jan  5 10:00:00 */
static bool take_syslog_date(struct text *text, struct line_stamp *stamp)
{
    if (peek(text, 3) != ' ' || !take_month(text, stamp) || !take(text, ' ')) {
        return false;
    }
    (void)take(text, ' ');
    stamp->kind = STAMP_NO_YEAR;
    return (take_digits(text, 2, &stamp->day) || take_digits(text, 1, &stamp->day)) && take(text, ' ') &&
           take_clock(text, stamp) && date_exists(stamp);
}

/* The date alone, or after <13>, or after the <13>1 of RFC 5424. */
static bool is_syslog(struct text text, struct line_stamp *stamp)
{
    if (take(&text, '<')) {
        const size_t digits = count_digits(&text, 0);
        text.at += digits;
        if (digits < 1 || digits > 3 || !take(&text, '>')) {
            return false;
        }
        (void)take_literal(&text, "1 ");
        if (is_rfc3339(text, stamp)) {
            return true;
        }
    }
    return take_syslog_date(&text, stamp);
}

/* [Sat Jan 31 10:00:00.123456 2026] */
static bool is_apache_error(struct text text, struct line_stamp *stamp)
{
    if (!take(&text, '[') || !take_weekday(&text) || !take(&text, ' ') || !take_syslog_date(&text, stamp)) {
        return false;
    }
    stamp->kind = STAMP_LOCAL;
    return take(&text, ' ') && take_digits(&text, 4, &stamp->year) && take(&text, ']') && date_exists(stamp);
}

/* I0131 10:00:00.123456, or with the year before the month */
static bool is_klog(struct text text, struct line_stamp *stamp)
{
    if (!take(&text, 'I') && !take(&text, 'W') && !take(&text, 'E') && !take(&text, 'F')) {
        return false;
    }
    const bool has_year = count_digits(&text, 0) == 8 && take_digits(&text, 4, &stamp->year);
    stamp->kind = has_year ? STAMP_LOCAL : STAMP_NO_YEAR;
    return take_digits(&text, 2, &stamp->month) && take_digits(&text, 2, &stamp->day) && take(&text, ' ') &&
           take_clock(&text, stamp) && date_exists(stamp);
}

/* 31/Jan/2026:10:00:00 +0100. Python's servers write a space for the first colon, and no zone. */
static bool take_web_date(struct text *text, struct line_stamp *stamp)
{
    if (!take_digits(text, 2, &stamp->day) || !take(text, '/') || !take_month(text, stamp) || !take(text, '/') ||
        !take_digits(text, 4, &stamp->year) || (!take(text, ':') && !take(text, ' ')) || !take_clock(text, stamp)) {
        return false;
    }
    take_zone(text, stamp);
    return date_exists(stamp);
}

/* [SITE] CLIENT IDENT USER [DATE] "REQUEST". A proxy may make CLIENT a list, with a comma and a space after each. */
static bool is_common_log(struct text text, struct line_stamp *stamp)
{
    int fields = 0;
    while (fields < 3 || !take(&text, '[')) {
        if (fields == 4 || peek(&text, 0) == ' ' || !take_through(&text, ' ')) {
            return false;
        }
        fields += text.at[-2] != ',';
    }
    return take_web_date(&text, stamp) && take_literal(&text, "] \"");
}

/* Seconds, milliseconds, microseconds or nanoseconds. The number of digits tells them apart, from 2001 to 2096. */
static bool take_epoch(struct text *text, struct line_stamp *stamp)
{
    const size_t digits = count_digits(text, 0);
    if ((digits != 10 && digits != 13 && digits != 16 && digits != 19) || *text->at < '1' || *text->at > '3') {
        return false;
    }
    stamp->kind = STAMP_EPOCH;
    stamp->seconds = 0;
    for (int i = 0; i < 10; i++) {
        stamp->seconds = stamp->seconds * 10 + (*text->at++ - '0');
    }
    stamp->fraction_ns = take_decimals(text);
    if (take(text, '.')) {
        uint32_t decimals_ns = take_decimals(text);
        for (size_t i = 10; i < digits; i += 3) {
            decimals_ns /= 1000;
        }
        stamp->fraction_ns += decimals_ns;
    }
    return ends_word(text, 0) || peek(text, 0) == ',' || peek(text, 0) == '}';
}

/* 1769853600.123456 and a blank, as Zeek and Squid write it. Without the decimals, it could be any number. */
static bool is_epoch_column(struct text text, struct line_stamp *stamp)
{
    if (peek(&text, 10) != '.') {
        return false;
    }
    const size_t decimals = count_digits(&text, 11);
    return (decimals == 3 || decimals == 6) && take_epoch(&text, stamp) && (take(&text, '\t') || take(&text, ' '));
}

/* Takes INFO, INFO:, [info] or Ruby's "I,", and the blanks after it. A bare "Error:" rather begins an exception. */
static bool take_level(struct text *text)
{
    static constexpr struct word levels[] = {WORD("INFO"),  WORD("DEBUG"),    WORD("WARN"),   WORD("WARNING"),
                                             WORD("ERROR"), WORD("TRACE"),    WORD("NOTICE"), WORD("FATAL"),
                                             WORD("CRIT"),  WORD("CRITICAL"), WORD("SEVERE")};
    if (take_literal(text, "I, ") || take_literal(text, "D, ") || take_literal(text, "W, ") ||
        take_literal(text, "E, ") || take_literal(text, "F, ")) {
        return true;
    }
    const bool has_brackets = take(text, '[');
    (void)take(text, ' '); /* short levels may be padded on either side */
    char name[8];
    size_t length = 0;
    for (; length < sizeof name && is_letter(peek(text, 0)); text->at++) {
        name[length++] = (char)(has_brackets ? *text->at & ~0x20 : *text->at);
    }
    if (length == 0 || !is_among(levels, sizeof levels / sizeof levels[0], name, length)) {
        return false;
    }
    skip_blanks(text);
    if (has_brackets && !take(text, ']')) {
        return false;
    }
    (void)take(text, ':');
    skip_blanks(text);
    return true;
}

static bool is_rfc3339_or_bracketed(struct text text, struct line_stamp *stamp)
{
    (void)take(&text, '[');
    return is_rfc3339(text, stamp);
}

/* The name of a thread may stand between the level and the date, in brackets. */
static bool is_level_and_date(struct text text, struct line_stamp *stamp)
{
    if (!take_level(&text)) {
        return false;
    }
    return is_rfc3339_or_bracketed(text, stamp) ||
           (take(&text, '[') && take_through(&text, ']') && take(&text, ' ') && is_rfc3339(text, stamp));
}

/* `value` is the rest of the line, from the field's value on. */
static bool is_time_field(const char *name, size_t length, struct text value, struct line_stamp *stamp)
{
    static constexpr struct word names[] = {WORD("time"),
                                            WORD("ts"),
                                            WORD("timestamp"),
                                            WORD("@timestamp"),
                                            WORD("t"),
                                            WORD("@t"),
                                            WORD("asctime"),
                                            WORD("datetime"),
                                            WORD("timeMillis"),
                                            WORD("Timestamp"),
                                            WORD("time_local"),
                                            WORD("time_iso8601"),
                                            WORD("__REALTIME_TIMESTAMP")};
    if (!is_among(names, sizeof names / sizeof names[0], name, length)) {
        return false;
    }
    (void)take(&value, '"');
    struct text number = value;
    return is_rfc3339(value, stamp) || take_epoch(&number, stamp) || take_web_date(&value, stamp);
}

/* Goes past the quote that closes a string. The opening quote must be taken, because it ends the search backwards. */
static bool take_rest_of_string(struct text *text)
{
    while (take_through(text, '"')) {
        const char *quote = text->at - 1;
        const char *backslashes = quote;
        while (backslashes[-1] == '\\') {
            backslashes--;
        }
        if ((quote - backslashes) % 2 == 0) {
            return true;
        }
    }
    return false;
}

/* Only the object's own fields count. A time in a nested object belongs to something that the line describes. */
static bool is_json(struct text text, struct line_stamp *stamp)
{
    size_t depth = 0;
    while (text.at < text.end) {
        const char c = *text.at++;
        if (c == '"') {
            const char *name = text.at;
            if (!take_rest_of_string(&text)) {
                return false;
            }
            const size_t length = (size_t)(text.at - 1 - name);
            skip_blanks(&text);
            if (depth == 1 && take(&text, ':')) {
                skip_blanks(&text);
                if (is_time_field(name, length, text, stamp)) {
                    return true;
                }
            }
        } else if (c == '{' || c == '[') {
            depth++;
        } else if ((c == '}' || c == ']') && --depth == 0) {
            return false;
        }
    }
    return false;
}

static bool is_in_key(char c)
{
    return is_letter(c) || is_digit(c) || c == '_' || c == '.' || c == '-' || c == '@';
}

/* The search ends at the first word that is not KEY=VALUE, because what follows it is a message. */
static bool is_logfmt(struct text text, struct line_stamp *stamp)
{
    for (;;) {
        const char *name = text.at;
        while (is_in_key(peek(&text, 0))) {
            text.at++;
        }
        const size_t length = (size_t)(text.at - name);
        if (length == 0 || !take(&text, '=')) {
            return false;
        }
        if (is_time_field(name, length, text, stamp)) {
            return true;
        }
        if ((take(&text, '"') && !take_rest_of_string(&text)) || !take_through(&text, ' ')) {
            return false;
        }
        skip_blanks(&text);
    }
}

static bool is_any_form(struct text text, struct line_stamp *stamp)
{
    const char first = peek(&text, 0);
    if (first == '{') {
        return is_json(text, stamp);
    }
    if (is_digit(first)) {
        return is_rfc3339(text, stamp) || is_epoch_column(text, stamp) || is_common_log(text, stamp);
    }
    return is_syslog(text, stamp) || is_rfc3339_or_bracketed(text, stamp) || is_apache_error(text, stamp) ||
           is_klog(text, stamp) || is_level_and_date(text, stamp) || is_logfmt(text, stamp) ||
           is_common_log(text, stamp);
}

/* Takes ESC [ 1;31 m, or the like. */
static bool take_colour(struct text *text)
{
    if (peek(text, 0) != ESCAPE || peek(text, 1) != '[') {
        return false;
    }
    size_t length = 2;
    while (is_digit(peek(text, length)) || peek(text, length) == ';') {
        length++;
    }
    if (peek(text, length) != 'm') {
        return false;
    }
    text->at += length + 1;
    return true;
}

/* A program that colours its time or its level also puts codes between the parts of a form. */
static bool is_coloured_form(struct text text, struct line_stamp *stamp)
{
    char plain[256];
    size_t length = 0;
    while (text.at < text.end && length < sizeof plain) {
        if (!take_colour(&text)) {
            plain[length++] = *text.at++;
        }
    }
    return length > 0 && plain[0] != '\t' && is_any_form((struct text){plain, plain + length}, stamp);
}

bool line_stamp_find(const char *line, size_t length, struct line_stamp *stamp)
{
    if (length == 0 || line[0] == '\t') {
        return false;
    }
    struct text text = {line, line + length};
    (void)take_literal(&text, "\xef\xbb\xbf"); /* the byte order mark that some programs begin a file with */
    const bool is_coloured = peek(&text, peek(&text, 0) == '[') == ESCAPE;
    return is_coloured ? is_coloured_form(text, stamp) : is_any_form(text, stamp);
}
