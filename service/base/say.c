#include "service/base/say.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static enum say_level most = SAY_INFO;

void say_configure(const char *filter)
{
    if (filter == NULL)
        return;
    if (strcasestr(filter, "debug") != NULL || strcasestr(filter, "trace") != NULL)
        most = SAY_DEBUG;
    else if (strcasestr(filter, "info") != NULL)
        most = SAY_INFO;
    else if (strcasestr(filter, "warn") != NULL)
        most = SAY_WARN;
    else if (strcasestr(filter, "error") != NULL || strcasestr(filter, "off") != NULL)
        most = SAY_ERROR;
}

void say(enum say_level level, const char *format, ...)
{
    static const char *const names[] = {"ERROR", "WARN", "INFO", "DEBUG"};
    char text[800];
    char stamp[32];
    struct timespec now;
    struct tm parts;
    va_list arguments;
    if (level > most)
        return;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    for (unsigned char *at = (unsigned char *)text; *at != '\0'; at++) {
        if (at[0] < 0x20 || at[0] == 0x7f || (at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0))
            *at = '?';
    }
    clock_gettime(CLOCK_REALTIME, &now);
    (void)strftime(stamp, sizeof stamp, "%Y-%m-%dT%H:%M:%S", gmtime_r(&now.tv_sec, &parts));
    (void)fprintf(stderr, "%s.%03ldZ %s %s\n", stamp, now.tv_nsec / 1000000, names[level], text);
}
