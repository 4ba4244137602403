/*
 * period.h - finds the entries of a range of time. They are in one piece, unless the topic's clock was set back
 * (walrus_era.h), or its lines were logged in another order (walrus_logged.h).
 */
#ifndef WALRUS_TOOLS_PERIOD_H
#define WALRUS_TOOLS_PERIOD_H

#include "service/base/buffer.h"
#include "service/core/service.h"

struct period {
    uint64_t since_ns;
    uint64_t until_ns; /* the first time that is not part of it; UINT64_MAX: none */
    bool by_era;       /* the times of a piece must not fall, or for logged times, not by over a minute */
};

struct period_piece {
    uint64_t from;
    uint64_t to;
    uint64_t oldest_s, newest_s; /* its logged times are within these whole seconds; without such times, both are 0 */
};

/* Replaces `pieces` by those between the sequences `from` and `to`, in order. None is empty. */
enum walrus_code period_find(struct service_topic *topic, struct period period, uint64_t from, uint64_t to,
                             struct buffer *pieces, struct walrus_error *error);

static inline struct period_piece *period_pieces(const struct buffer *pieces, size_t *count)
{
    *count = pieces->length / sizeof(struct period_piece);
    return (struct period_piece *)(void *)pieces->bytes;
}

#endif
