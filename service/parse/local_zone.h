/* local_zone.h - converts between the clock of this process's time zone and seconds since the epoch. */
#ifndef WALRUS_SERVICE_LOCAL_ZONE_H
#define WALRUS_SERVICE_LOCAL_ZONE_H

#include <stdbool.h>
#include <stdint.h>

/* How often the local clock shows a time. Changes of daylight saving time skip some times and repeat others. */
enum local_showings {
    LOCAL_ONCE,
    LOCAL_NEVER,
    LOCAL_TWICE,
};

/*
 * False if TZ is set, but is neither UTC, nor a zone file, nor a POSIX rule such as JST-9. The C library then uses UTC
 * without an error.
 */
bool local_zone_is_valid(void);

/* How far the local clock is ahead of UTC at that time. */
long local_zone_seconds_east(int64_t seconds);

/*
 * Finds the first moment at which the local clock shows `clock_seconds` or a later time. `clock_seconds` is a date and
 * a time of day, counted as if they were UTC.
 */
enum local_showings local_zone_find(int64_t clock_seconds, int64_t *seconds);

/* The second moment at which the local clock shows a time that is LOCAL_TWICE. */
int64_t local_zone_find_again(int64_t clock_seconds);

#endif
