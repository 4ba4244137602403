#include "service/parse/local_zone.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

/* No zone is this far from UTC. */
#define SEARCH_SECONDS (24 * 3600L)

#define DIGITS "0123456789"
#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
#define DEFAULT_ZONE_DIRECTORY "/usr/share/zoneinfo"

/* These names mean UTC even on a machine without zone files. */
static bool is_utc(const char *zone)
{
    static const char *const names[] = {"", "UTC", "Etc/UTC", "GMT"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcasecmp(zone, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Skips a name of a POSIX rule, such as JST or <+09>. Returns NULL if there is none. */
static const char *skip_rule_name(const char *at)
{
    if (*at == '<') {
        size_t length = strspn(at + 1, LETTERS DIGITS "+-");
        return length >= 3 && at[1 + length] == '>' ? at + length + 2 : NULL;
    }
    size_t length = strspn(at, LETTERS);
    return length >= 3 ? at + length : NULL;
}

/* Skips an offset of a POSIX rule, such as 8 or -5:30. Returns NULL if there is none. */
static const char *skip_rule_offset(const char *at)
{
    if (*at == '+' || *at == '-') {
        at++;
    }
    if (!isdigit((unsigned char)*at) || strtoul(at, NULL, 10) > 24) {
        return NULL;
    }
    return at + strspn(at, DIGITS ":");
}

/* A name and an offset, and perhaps the name of daylight saving time. What follows that name is not checked. */
static bool is_posix_rule(const char *zone)
{
    const char *offset = skip_rule_name(zone);
    const char *rest = offset != NULL ? skip_rule_offset(offset) : NULL;
    return rest != NULL && (*rest == '\0' || skip_rule_name(rest) != NULL);
}

/* The directory of zones also has folders and tables, so a readable file is not enough. */
static bool is_zone_file(const char *zone)
{
    char path[PATH_MAX];
    char magic[4];
    const char *directory = getenv("TZDIR");
    if (zone[0] == '/') {
        directory = "";
    } else if (directory == NULL || directory[0] == '\0') {
        directory = DEFAULT_ZONE_DIRECTORY;
    }
    if ((size_t)snprintf(path, sizeof path, "%s/%s", directory, zone) >= sizeof path) {
        return false;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    bool has_magic = fread(magic, sizeof magic, 1, file) == 1 && memcmp(magic, "TZif", sizeof magic) == 0;
    (void)fclose(file);
    return has_magic;
}

bool local_zone_is_valid(void)
{
    const char *zone = getenv("TZ");
    if (zone == NULL) {
        return true;
    }
    if (zone[0] == ':') {
        zone++;
    }
    return is_utc(zone) || is_posix_rule(zone) || is_zone_file(zone);
}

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

int64_t local_zone_find_again(int64_t clock_seconds)
{
    return clock_seconds - local_zone_seconds_east(clock_seconds + SEARCH_SECONDS);
}
