/* line_stamp.h - finds the date and the time of day in a line of a log. line_time.h turns them into a time. */
#ifndef WALRUS_SERVICE_LINE_STAMP_H
#define WALRUS_SERVICE_LINE_STAMP_H

#include <stddef.h>
#include <stdint.h>

enum stamp_kind : uint8_t {
    STAMP_ZONED,
    STAMP_LOCAL,
    STAMP_NO_YEAR, /* also local */
    STAMP_EPOCH,   /* it has no date */
};

struct line_stamp {
    enum stamp_kind kind;
    int year, month, day; /* a date that exists; months count from 1 */
    int seconds_east;     /* for STAMP_ZONED */
    int64_t seconds;      /* since midnight, or since 1970 for STAMP_EPOCH */
    uint32_t fraction_ns;
};

[[nodiscard]] bool line_stamp_find(const char *line, size_t length, struct line_stamp *stamp);

#endif
