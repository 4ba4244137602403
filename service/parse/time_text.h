/*
 * time_text.h - calendar times as text, in both directions. Times are nanoseconds since the epoch.
 */
#ifndef WALRUS_SERVICE_TIME_TEXT_H
#define WALRUS_SERVICE_TIME_TEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "service/base/buffer.h"

#define TIME_TEXT_MAX 40

/* Writes 2026-01-31T12:00:00.123456789Z, or "-" for UINT64_MAX (WALRUS_NOWHERE). Returns `text`. */
const char *time_text(uint64_t time_ns, char text[TIME_TEXT_MAX]);

/* What relative and local times depend on. */
struct time_context {
    uint64_t now_ns;
    bool looks_ahead; /* a date without a year, or a time of day alone, is rather in the future than in the past */
};

/* Why the user may have meant another time. */
enum time_doubt {
    TIME_CERTAIN,
    TIME_MAY_MEAN_MONTHS, /* an age such as 6m; it was read as minutes */
    TIME_SKIPPED,         /* the local clock jumps over it; it was read as the moment of the jump */
    TIME_REPEATED,        /* the local clock shows it twice; it was read as the first */
};

enum time_form {
    TIME_ABSOLUTE,
    TIME_LOCAL_DATE, /* a date without a zone */
    TIME_LOCAL_DAY,  /* a word for a day, or a time of day alone */
    TIME_AGO,        /* also `now` */
    TIME_AHEAD,
};

struct typed_time {
    uint64_t time_ns; /* of every form */
    enum time_doubt doubt;
    enum time_form form;
    uint64_t distance_ns; /* from now, for TIME_AGO and TIME_AHEAD */
};

/* How the reason starts if a text is like none of the formats. More examples follow it. */
#define TIME_TEXT_EXPECTED "expected a time such as 2026-01-31T12:00:00+01:00, or the output of date(1)"

/* The reason for a local form if TZ names no zone. */
extern const char time_text_invalid_tz[];

/*
 * Parses the whole of `text`, in any letter case:
 *
 *   @1769860800.5                                seconds since the epoch
 *   2026-01-31  2026/01/31  20260131T120000Z     ISO 8601 and RFC 3339, with an optional time and zone
 *   Sat Jan 31 12:00:00 PM CET 2026              date(1) in English locales
 *   Sat, 31 Jan 2026 12:00:00 +0100              RFC 5322
 *   Jan 31  Jan 31 12:00:00  31/Jan/2026:12:00   syslog and web servers
 *   now  +1h  -1.5h  1 month ago                 counted from now
 *   yesterday  today  tomorrow 09:00             in the local zone; a day alone is its start
 *   09:30  9pm                                   today, in the local zone; with `looks_ahead`, the next one
 *
 * A time without a zone, or with the zone `local`, is in the zone of this process. An abbreviation that several zones
 * share (CST, IST) is accepted only if the local zone uses it.
 *
 * Returns NULL on success, or else a constant phrase that says why the text is invalid.
 */
const char *time_text_parse(const char *text, const struct time_context *context, struct typed_time *time);

/* True for yesterday, today or tomorrow without a time of day. */
bool time_text_is_day_word(const char *text);

/* True if the text starts with H:MM or HH:MM. */
bool time_text_starts_with_clock(const char *text);

/* Adds a duration to a time. A sum that does not fit is still later than every entry. */
uint64_t time_after(uint64_t time_ns, uint64_t duration_ns);

/* Appends the text of time_text(). */
void time_text_add(struct buffer *buffer, uint64_t time_ns);

#endif
