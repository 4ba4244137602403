#include "service/parse/local_zone.h"

#include <stdbool.h>
#include <time.h>

/* No zone is this far from UTC. */
#define SEARCH_SECONDS (24 * 3600L)

long local_zone_seconds_east(int64_t seconds)
{
    time_t moment = (time_t)seconds;
    struct tm parts;
    return localtime_r(&moment, &parts) != NULL ? parts.tm_gmtoff : 0;
}

static int64_t clock_at(int64_t seconds)
{
    return seconds + local_zone_seconds_east(seconds);
}

/* The clock jumps over `clock_seconds` after `early`, and no later than `late`. Returns the moment of the jump. */
static int64_t find_jump(int64_t clock_seconds, int64_t early, int64_t late)
{
    while (late - early > 1) {
        int64_t middle = early + (late - early) / 2;
        if (clock_at(middle) < clock_seconds) {
            early = middle;
        } else {
            late = middle;
        }
    }
    return late;
}

/* mktime(3) is not used, because its result for a skipped or repeated time depends on the calls before it. */
enum local_showings local_zone_find(int64_t clock_seconds, int64_t *seconds)
{
    int64_t by_old_offset = clock_seconds - local_zone_seconds_east(clock_seconds - SEARCH_SECONDS);
    int64_t by_new_offset = clock_seconds - local_zone_seconds_east(clock_seconds + SEARCH_SECONDS);
    bool old_fits = clock_at(by_old_offset) == clock_seconds;
    bool new_fits = clock_at(by_new_offset) == clock_seconds;
    if (!old_fits && !new_fits) {
        *seconds = find_jump(clock_seconds, by_new_offset, by_old_offset);
        return LOCAL_NEVER;
    }
    *seconds = old_fits ? by_old_offset : by_new_offset;
    return old_fits && new_fits && by_old_offset != by_new_offset ? LOCAL_TWICE : LOCAL_ONCE;
}
