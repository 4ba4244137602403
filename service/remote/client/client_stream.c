/*
 * client_stream.c - reads the bytes of a topic, and asks ahead for what a sequential reader wants next.
 *
 * Stored bytes never change, so an early answer stays right. The client asks ahead only for whole parts that exist
 * already, and drops any that failed or have been trimmed since.
 */
#include "service/remote/client/client_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "service/base/clock.h"

#define AHEAD_PARTS 4U      /* for one handle */
#define AHEAD_PARTS_MAX 32U /* for all */
#define AHEAD_BYTES_MIN ((uint64_t)32 << 10)
#define AHEAD_KEPT_NS UINT64_C(5000000000)
#define POSITION_BYTES 24U /* in front of the bytes of a reply */

struct read_ahead {
    const struct service_topic *topic;
    uint64_t start;
    uint64_t count;
    struct call *call;
    struct read_ahead *prev;
    struct read_ahead *next;
};

/* NULL without memory. */
static struct read_ahead *ask_locked(struct client *client, struct service_topic *topic, uint64_t start, uint64_t count)
{
    struct operation_request request;
    request_from_query(&request, &(struct query){QUERY_STREAM, .topic = topic, .start = start, .count = count});
    struct read_ahead *part = malloc(sizeof *part);
    struct call *call = part != NULL ? client_operation_call(&request) : NULL;
    if (call == NULL) {
        free(part);
        return NULL;
    }
    *part = (struct read_ahead){.topic = topic, .start = start, .count = count, .call = call};
    call_start_locked(client, call);
    return part;
}

static void keep_locked(struct client *client, struct read_ahead *part)
{
    DL_APPEND(client->read_aheads, part);
    client->read_ahead_count++;
}

static void unlist_locked(struct client *client, struct read_ahead *part)
{
    DL_DELETE(client->read_aheads, part);
    client->read_ahead_count--;
}

static struct read_ahead *find_locked(struct client *client, const struct service_topic *topic, uint64_t start)
{
    struct read_ahead *part = client->read_aheads;
    while (part != NULL && (part->topic != topic || part->start != start))
        part = part->next;
    return part;
}

void stream_forget_locked(struct client *client, const struct service_topic *topic)
{
    struct read_ahead *part;
    struct read_ahead *next;
    DL_FOREACH_SAFE(client->read_aheads, part, next)
    {
        if (topic != NULL ? part->topic == topic : monotonic_ns() > part->call->queued_ns + AHEAD_KEPT_NS) {
            unlist_locked(client, part);
            call_abandon_locked(client, part->call);
            free(part);
        }
    }
}

static void ask_ahead_locked(struct client *client, const struct query *query, uint64_t end)
{
    for (unsigned i = 1; i <= AHEAD_PARTS && client->read_ahead_count < AHEAD_PARTS_MAX; i++) {
        uint64_t start = query->start + i * query->count;
        if (start > end || end - start < query->count || find_locked(client, query->topic, start) != NULL)
            continue;
        struct read_ahead *part = ask_locked(client, query->topic, start, query->count);
        if (part != NULL)
            keep_locked(client, part);
    }
}

/* True if the read wants exactly the rest of the entry in which the last one ended. */
static bool ends_entry(const struct query *query)
{
    const struct walrus_position *position = query->position;
    return position != NULL && position->offset < query->start && position->entry_end == query->start + query->count;
}

/* The part that answers the query, which is no longer listed. NULL without memory. */
static struct read_ahead *take_part(struct client *client, const struct query *query, bool may_be_early, bool *is_early)
{
    struct walrus_topic_info info;
    (void)topics_info(query->topic, false, &info, NULL);
    /* A reader that seeks has not ended its last read here. */
    const struct walrus_position *last = query->position;
    bool goes_on = last != NULL && query->start > 0 && last->offset <= query->start &&
                   query->start <= MAX(last->offset, last->entry_end);
    pthread_mutex_lock(&client->mutex);
    struct read_ahead *part = find_locked(client, query->topic, query->start);
    *is_early = may_be_early && part != NULL && query->start >= info.first_offset &&
                (part->count == query->count || (part->count > query->count && ends_entry(query)));
    if (*is_early) {
        unlist_locked(client, part);
    } else {
        if (!ends_entry(query))
            stream_forget_locked(client, query->topic);
        part = ask_locked(client, query->topic, query->start, query->count);
    }
    if (goes_on && query->count >= AHEAD_BYTES_MIN && !ends_entry(query) && info.gone_entries == 0)
        ask_ahead_locked(client, query, info.next_offset);
    pthread_mutex_unlock(&client->mutex);
    return part;
}

static enum walrus_code copy_part(const struct read_ahead *part, const struct query *query, struct walrus_error *error)
{
    struct wire_reader reply = {.at = part->call->reply.bytes, .left = part->call->reply.length};
    struct walrus_position position = {0};
    enum walrus_code code = call_outcome(part->call->code, &part->call->reply, error);
    if (code != WALRUS_OK)
        return code;
    position.sequence = wire_number(&reply);
    position.offset = wire_number(&reply);
    position.entry_end = wire_number(&reply);
    if (reply.failed || reply.left > part->count)
        return service_fail(error, WALRUS_E_IO, EPROTO, "the node sent a malformed reply");
    if (part->count > query->count)
        position =
            (struct walrus_position){.sequence = query->position->sequence + 1, .offset = query->position->entry_end};
    *query->got = MIN(reply.left, query->count);
    if (*query->got > 0)
        memcpy(query->bytes, reply.at, *query->got);
    if (query->position != NULL)
        *query->position = position;
    return WALRUS_OK;
}

static enum walrus_code read_part(const struct query *query, struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    for (bool is_early = true;;) {
        struct read_ahead *part = take_part(client, query, is_early, &is_early);
        if (part == NULL)
            return service_fail_memory(error, "read");
        enum walrus_code code = call_await(client, part->call, error);
        if (code != WALRUS_OK) {
            free(part);
            return code;
        }
        bool is_usable =
            !is_early || (part->call->code == WALRUS_OK && part->call->reply.length == POSITION_BYTES + part->count);
        code = is_usable ? copy_part(part, query, error) : WALRUS_OK;
        if (is_usable && part->count > query->count) { /* the next read wants all of it */
            pthread_mutex_lock(&client->mutex);
            keep_locked(client, part);
            pthread_mutex_unlock(&client->mutex);
            return code;
        }
        call_free(part->call);
        free(part);
        if (is_usable)
            return code;
        is_early = false;
    }
}

enum walrus_code stream_read(const struct query *query, struct walrus_error *error)
{
    struct query step = *query;
    size_t got = 0;
    step.got = &got;
    *query->got = 0;
    do {
        step.start = query->start + *query->got;
        step.count = MIN(query->count - *query->got, REQUEST_READ_BYTES_MAX);
        step.bytes = (uint8_t *)query->bytes + *query->got;
        enum walrus_code code = read_part(&step, error);
        if (code != WALRUS_OK)
            return *query->got > 0 && code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
        *query->got += got;
    } while (got == step.count && *query->got < query->count);
    return WALRUS_OK;
}
