#include "service/core/logged_times.h"

#include <sys/param.h>

#include "service/core/backend.h"

struct collection {
    struct buffer *pieces;
    unsigned flags;
    uint64_t to;
    uint64_t done; /* the pieces before this sequence are known */
    bool has_more; /* the last answer has ended there, and not at the end of the topic */
};

static int collect(const void *row, void *context)
{
    struct collection *found = context;
    struct buffer *pieces = found->pieces;
    struct walrus_piece piece = *(const struct walrus_piece *)row;

    found->has_more = piece.first == piece.end;
    /* A client that has lost its connection asks again. */
    piece.first = MAX(piece.first, found->done);
    piece.end = MIN(piece.end, found->to);
    found->done = MAX(found->done, piece.end);
    if (piece.first >= piece.end)
        return 0;
    struct walrus_piece *last = pieces->length > 0 ? (void *)(pieces->bytes + pieces->length - sizeof piece) : nullptr;
    if (last == nullptr || !walrus_piece_join(last, &piece, found->flags))
        buffer_append(pieces, &piece, sizeof piece);
    return 0;
}

enum walrus_code service_find_logged(struct service_topic *topic, struct walrus_logged_search search, uint64_t to,
                                     struct buffer *pieces, struct walrus_error *error)
{
    struct collection found = {pieces, search.flags, to, search.from, true};
    enum walrus_code code = WALRUS_OK;

    buffer_clear(pieces);
    while (code == WALRUS_OK && found.has_more && found.done < to) {
        struct query query = {QUERY_LOGGED,        .flags = search.flags,    .topic = topic,
                              .start = found.done, .count = search.since_ns, .id = search.until_ns,
                              .visit = collect,    .context = &found};

        found.has_more = false;
        code = service_query(topic->service, &query, READ_FRESH, error);
    }
    return pieces->failed ? service_fail_memory(error, "search by time") : code;
}

enum walrus_code service_seek_logged(struct service_topic *topic, const struct walrus_topic_info *info,
                                     uint64_t time_ns, uint64_t *sequence, struct walrus_error *error)
{
    const struct walrus_logged_search search = {info->first_sequence, time_ns, UINT64_MAX, WALRUS_PIECES_FIRST};
    struct walrus_position position = {.sequence = info->next_sequence};
    struct buffer pieces = {};
    const enum walrus_code code = info->has_logged_times
                                      ? service_find_logged(topic, search, info->next_sequence, &pieces, error)
                                      : service_seek_time(topic, time_ns, &position, error);

    if (code == WALRUS_OK)
        *sequence = pieces.length > 0 ? ((struct walrus_piece *)(void *)pieces.bytes)->first : position.sequence;
    buffer_free(&pieces);
    return code;
}
