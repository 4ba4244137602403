#include "service/parse/line_time.h"

#include <stdlib.h>
#include <time.h>

#include "service/parse/calendar.h"
#include "service/parse/line_stamp.h"
#include "service/parse/local_zone.h"

static constexpr uint64_t SECOND_NS = 1'000'000'000;
static constexpr int64_t DAY_SECONDS = 24 * 3600L;

/* Lines are out of order by this much without a change of the clock, as when a server states a request's start. */
static constexpr int64_t DISORDER_SECONDS = 120;

bool line_has_time(const char *line, size_t length)
{
    struct line_stamp stamp;
    return line_stamp_find(line, length, &stamp);
}

static int64_t clock_in_year(const struct line_stamp *stamp, int year)
{
    return calendar_days_since_1970(year, stamp->month, stamp->day) * DAY_SECONDS + stamp->seconds;
}

static int choose_year(struct line_times *times, const struct line_stamp *stamp, int64_t written)
{
    if (times->year_limit.year == 0 || times->year_limit.for_seconds != written) {
        const time_t clock = written + local_zone_seconds_east(written) + DAY_SECONDS;
        struct tm parts = {};
        (void)gmtime_r(&clock, &parts);
        times->year_limit.for_seconds = written;
        times->year_limit.clock = clock;
        times->year_limit.year = parts.tm_year + 1900;
        times->year_limit.month = parts.tm_mon + 1;
        times->year_limit.day = parts.tm_mday;
    }
    int year = times->year_limit.year;
    while (stamp->day > calendar_days_in_month(year, stamp->month) ||
           clock_in_year(stamp, year) > times->year_limit.clock) {
        year--;
    }
    return year;
}

/* Most lines have the date of the one before. */
static int64_t clock_of(struct line_times *times, const struct line_stamp *stamp, int64_t written)
{
    const bool has_year = stamp->kind != STAMP_NO_YEAR;
    const int stated_year = has_year ? stamp->year : 0;
    if (times->date.day == stamp->day && times->date.month == stamp->month && times->date.year == stated_year &&
        times->date.for_seconds == written) {
        return times->date.midnight_clock + stamp->seconds;
    }
    const int64_t clock = clock_in_year(stamp, has_year ? stamp->year : choose_year(times, stamp, written));
    const bool year_depends_on_hour =
        !has_year && stamp->month == times->year_limit.month && stamp->day == times->year_limit.day;
    if (!year_depends_on_hour) {
        times->date = (typeof(times->date)){written, stated_year, stamp->month, stamp->day, clock - stamp->seconds};
    }
    return clock;
}

/*
 * Remembers the zone's offset for the clock's day or, near a change of the offset, for its minute. Returns false if
 * the local clock skips that minute.
 */
static bool learn_zone(struct line_times *times, int64_t clock)
{
    const int64_t midnight = clock - clock % DAY_SECONDS;
    const long east = local_zone_seconds_east(midnight - DAY_SECONDS);
    if (east == local_zone_seconds_east(midnight + 2 * DAY_SECONDS)) {
        times->zone = (typeof(times->zone)){midnight, midnight + DAY_SECONDS, east, east};
        return true;
    }
    const int64_t minute = clock - clock % 60;
    int64_t first;
    const enum local_showings showings = local_zone_find(minute, &first);
    if (showings == LOCAL_NEVER) {
        return false;
    }
    const int64_t second = showings == LOCAL_TWICE ? local_zone_find_again(minute) : first;
    times->zone = (typeof(times->zone)){minute, minute + 60, minute - first, minute - second};
    return true;
}

static bool is_second_showing(const struct line_times *times, int64_t first, int64_t second, int64_t written)
{
    if (times->previous_ns == 0) {
        return llabs(second - written) <= DISORDER_SECONDS;
    }
    const bool clock_went_back = first < (int64_t)(times->previous_ns / SECOND_NS) - DISORDER_SECONDS;
    const bool can_be_written = second <= written + DISORDER_SECONDS;
    return clock_went_back && can_be_written;
}

static uint64_t nanoseconds(int64_t seconds, uint32_t fraction_ns)
{
    return seconds < 0 ? 0 : (uint64_t)seconds * SECOND_NS + fraction_ns;
}

static uint64_t convert(struct line_times *times, const struct line_stamp *stamp, int64_t written)
{
    if (stamp->kind == STAMP_EPOCH) {
        return nanoseconds(stamp->seconds, stamp->fraction_ns);
    }
    const int64_t clock = clock_of(times, stamp, written);
    if (stamp->kind == STAMP_ZONED) {
        return nanoseconds(clock - stamp->seconds_east, stamp->fraction_ns);
    }
    if (clock < 0) {
        return 0;
    }
    const bool is_known = clock >= times->zone.from_clock && clock < times->zone.until_clock;
    if (!is_known && !learn_zone(times, clock)) {
        int64_t jump;
        (void)local_zone_find(clock, &jump);
        return nanoseconds(jump, 0);
    }
    const int64_t first = clock - times->zone.first_east;
    const int64_t second = clock - times->zone.second_east;
    const bool is_second = first != second && is_second_showing(times, first, second, written);
    return nanoseconds(is_second ? second : first, stamp->fraction_ns);
}

bool line_time_read(struct line_times *times, const char *line, size_t length, uint64_t written_ns, uint64_t *time_ns)
{
    struct line_stamp stamp;
    if (!line_stamp_find(line, length, &stamp)) {
        return false;
    }
    const int64_t written = (int64_t)((written_ns < INT64_MAX ? written_ns : INT64_MAX) / SECOND_NS);
    *time_ns = times->previous_ns = convert(times, &stamp, written);
    return true;
}
