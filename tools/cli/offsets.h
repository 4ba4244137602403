/*
 * offsets.h - the words for a place in a topic: `start end stored N +N -N @epoch ISO -1h`, and a range A[:B] of them.
 */
#ifndef WALRUS_TOOLS_OFFSETS_H
#define WALRUS_TOOLS_OFFSETS_H

#include <stdbool.h>
#include <stdint.h>

#include "service/parse/offset_text.h"
#include "tools/cli/period.h"
#include "tools/cli/topic_set.h"

#define OFFSETS_HELP                                                                                                   \
    "start, end, stored (the group's cursor), a sequence number N, start+N, end-N, stored+N, stored-N, an age "        \
    "such as -90s or -1.5h, now, @SECONDS, yesterday, 'today 09:30', or a time such as 2026-01-31T12:00+02:00 or the " \
    "output of date(1). A time without a zone is local"
#define OFFSET_RANGE_HELP                                                                                              \
    OFFSETS_HELP ". +N and -N are short for start+N and end-N. In B, +N and a duration such as +1h count from A"

struct offset_range {
    struct offset from;
    struct offset to;  /* the first entry that is not part of it */
    const char *group; /* whose cursor "stored" is; NULL: the default group's */
    bool by_arrival;   /* times are those of the appends, also where the topic has logged times */
};

/*
 * Turns the words into sequences of `topic`, from <= to. A sequence before the retained range, or `from` past the end,
 * is an error; counts (+N, -N), times and `to` are clipped to what is there. Each partition has its own sequences, so a
 * number is an error for a partitioned topic. Returns an exit code, having printed the reason.
 */
int offset_range_resolve(const struct cli *cli, const struct topic_part *part, const struct offset_range *range,
                         uint64_t *from, uint64_t *to);

/* The times among the range's words. An entry between its sequences can still be outside them. */
struct period offset_range_period(const struct offset_range *range);

#endif
