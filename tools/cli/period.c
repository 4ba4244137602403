#include "tools/cli/period.h"

#include <sys/param.h>

#include "service/core/backend.h"
#include "service/core/logged_times.h"

static enum walrus_code seek(struct service_topic *topic, uint64_t sequence, uint64_t time_ns, uint64_t *found,
                             struct walrus_error *error)
{
    struct walrus_position position = {0};
    struct query query = {QUERY_SEEK_IN_ERA, .topic = topic, .start = time_ns, .count = sequence,
                          .position = &position};
    enum walrus_code code = service_query(topic->service, &query, READ_FRESH, error);

    *found = MAX(position.sequence, sequence);
    return code;
}

static bool needs_times(struct period period, uint64_t from, uint64_t to)
{
    return from < to && (period.since_ns > 0 || period.until_ns < UINT64_MAX || (period.by_era && to - from > 1));
}

static enum walrus_code find_in_eras(struct service_topic *topic, struct period period, uint64_t from, uint64_t to,
                                     struct buffer *pieces, struct walrus_error *error)
{
    enum walrus_code code = WALRUS_OK;

    for (uint64_t end = to; code == WALRUS_OK && from < to; from = end) {
        if (needs_times(period, from, to))
            code = seek(topic, from, UINT64_MAX, &end, error);
        end = end > from ? end : to;
        struct period_piece piece = {from, end};
        size_t count;

        if (code == WALRUS_OK && period.since_ns > 0)
            code = seek(topic, from, period.since_ns, &piece.from, error);
        if (code == WALRUS_OK && period.until_ns < UINT64_MAX)
            code = seek(topic, from, period.until_ns, &piece.to, error);
        piece.to = MIN(piece.to, MIN(end, to));
        struct period_piece *found = period_pieces(pieces, &count);
        if (piece.from < piece.to && count > 0 && !period.by_era && found[count - 1].to == piece.from)
            found[count - 1].to = piece.to;
        else if (piece.from < piece.to)
            buffer_append(pieces, &piece, sizeof(piece));
    }
    return code;
}

static enum walrus_code find_logged(struct service_topic *topic, struct period period, uint64_t from, uint64_t to,
                                    struct buffer *pieces, struct walrus_error *error)
{
    const struct walrus_logged_search search = {from, period.since_ns, period.until_ns,
                                                period.by_era ? WALRUS_PIECES_IN_ORDER : 0};
    struct buffer found = {};
    const enum walrus_code code = service_find_logged(topic, search, to, &found, error);
    const struct walrus_piece *items = (const void *)found.bytes;

    for (size_t i = 0; i < found.length / sizeof *items; i++) {
        const struct period_piece piece = {items[i].first, items[i].end, items[i].oldest_s, items[i].newest_s};

        buffer_append(pieces, &piece, sizeof piece);
    }
    buffer_free(&found);
    return code;
}

enum walrus_code period_find(struct service_topic *topic, struct period period, uint64_t from, uint64_t to,
                             struct buffer *pieces, struct walrus_error *error)
{
    struct walrus_topic_info info = {};
    enum walrus_code code = needs_times(period, from, to) ? service_topic_info(topic, &info, error) : WALRUS_OK;

    pieces->length = 0;
    if (code == WALRUS_OK)
        code = (info.has_logged_times ? find_logged : find_in_eras)(topic, period, from, to, pieces, error);
    return pieces->failed ? service_fail_memory(error, "search by time") : code;
}
