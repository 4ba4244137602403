/*
 * client_stream.c - reads the bytes of a topic, and asks ahead for what a sequential reader wants next.
 *
 * Stored bytes never change, so an early answer stays right. The client asks ahead only for bytes that exist already.
 * Whatever the parts lack is read from the node, so a read is short only at the topic's present end. The parts are
 * dropped when a new request could be refused: after a trim, a restore, a change of a mode, and the end of the
 * connection.
 *
 * A read must name the entry in which it has ended. So a part either ends where the reader's read will, or it comes
 * with the bounds of its entries. Those cost the node a second pass.
 */
#include "network/remote/client/client_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "service/base/clock.h"

#define WINDOW_BYTES_MIN ((uint64_t)64 << 10)
#define WINDOW_BYTES_MAX ((uint64_t)8 << 20) /* of one handle */
#define WINDOW_GROWTH 4U
#define PARTS_MAX 64U                                /* of one handle */
#define AHEAD_BYTES_MAX ((uint64_t)32 << 20)         /* of all handles, on all shards */
#define PART_OVERHEAD_BYTES 1024U                    /* so that the limit covers tiny parts too */
#define BOUNDED_PART_BYTES_MAX ((uint64_t)256 << 10) /* of a part with bounds */
#define LARGE_READ_BYTES ((uint64_t)128 << 10)       /* a reader with such a constant size gets parts without */
/* Other replies wait behind the parts. So the window shrinks when a part takes longer than this. */
#define SLOW_PART_NS UINT64_C(1000000000)
#define IDLE_READER_NS UINT64_C(5000000000)
#define POSITION_BYTES 24U /* in front of the bytes of a reply */

struct stream_part {
    uint64_t start;
    uint64_t count;
    uint64_t charged_bytes;
    struct call *call;
    /* The entry in which the last read ended, and the lengths from that entry on. Unset while `lengths.at` is NULL. */
    uint64_t entry_sequence;
    uint64_t entry_offset;
    struct wire_reader lengths;
    struct stream_part *prev;
    struct stream_part *next;
};

static struct stream_reader *reader_of(struct service_topic *topic)
{
    return &((struct client_topic *)topic)->reader;
}

/* ---- parts ------------------------------------------------------------------------------------------------------- */

static _Atomic uint64_t *ahead_bytes_of(struct client *client)
{
    return client->config.family != NULL ? &client->config.family->ahead_bytes : &client->ahead_bytes;
}

/* NULL without memory. */
static struct call *start_call_locked(struct client *client, enum gateway_call kind, struct service_topic *topic,
                                      uint64_t start, uint64_t count)
{
    struct operation_request request;
    request_from_query(&request, &(struct query){QUERY_STREAM, .topic = topic, .start = start, .count = count});
    struct call *call = client_operation_call(&request);
    if (call != NULL) {
        call->kind = kind;
        call_start_locked(client, call);
    }
    return call;
}

/* False if the memory for reading ahead is used up. */
static bool add_part_locked(struct client *client, struct service_topic *topic, uint64_t start, uint64_t count,
                            bool has_bounds)
{
    struct stream_reader *reader = reader_of(topic);
    /* The bounds can be as long as the bytes. */
    uint64_t charged_bytes = (has_bounds ? 2 * count : count) + PART_OVERHEAD_BYTES;
    bool has_room = atomic_fetch_add(ahead_bytes_of(client), charged_bytes) + charged_bytes <= AHEAD_BYTES_MAX;
    struct stream_part *part = has_room ? malloc(sizeof *part) : NULL;
    enum gateway_call kind = has_bounds ? GATEWAY_READ_BOUNDED : GATEWAY_OPERATE;
    struct call *call = part != NULL ? start_call_locked(client, kind, topic, start, count) : NULL;
    if (call == NULL) {
        *ahead_bytes_of(client) -= charged_bytes;
        free(part);
        return false;
    }
    *part = (struct stream_part){.start = start, .count = count, .charged_bytes = charged_bytes, .call = call};
    DL_APPEND(reader->parts, part);
    reader->part_count++;
    return true;
}

static void drop_first_part_locked(struct client *client, struct stream_reader *reader)
{
    struct stream_part *part = reader->parts;
    DL_DELETE(reader->parts, part);
    reader->part_count--;
    if (part->call != NULL)
        call_abandon_locked(client, part->call);
    *ahead_bytes_of(client) -= part->charged_bytes;
    free(part);
}

static void drop_parts_locked(struct client *client, struct stream_reader *reader)
{
    while (reader->parts != NULL)
        drop_first_part_locked(client, reader);
    if (reader->prev != NULL)
        DL_DELETE(client->readers, reader);
    reader->prev = NULL;
    reader->is_outdated = false;
    reader->window_bytes = 0;
}

/* A thread that reads uses the parts without the mutex, so it drops them itself. */
static void outdate_locked(struct client *client, struct stream_reader *reader)
{
    if (reader->is_busy)
        reader->is_outdated = true;
    else
        drop_parts_locked(client, reader);
}

void stream_close_locked(struct client *client, struct service_topic *topic)
{
    drop_parts_locked(client, reader_of(topic));
}

void stream_tidy_locked(struct client *client)
{
    struct stream_reader *reader;
    struct stream_reader *next;
    DL_FOREACH_SAFE(client->readers, reader, next)
    {
        if (!reader->is_busy && monotonic_ns() > reader->used_ns + IDLE_READER_NS)
            drop_parts_locked(client, reader);
    }
}

void stream_note_change_locked(struct client *client, uint64_t kind, uint64_t topic_id)
{
    struct stream_reader *reader;
    struct stream_reader *next;
    /* The mode of any namespace can matter, and a topic can move to another one. */
    bool concerns_all =
        kind == MUTATION_SET_ATTRIBUTES || (operation_of(kind)->heard_as & (CHANGE_MOVE | CHANGE_RELOAD)) != 0;
    if (!concerns_all && kind != MUTATION_TOPIC_TRIM)
        return;
    DL_FOREACH_SAFE(client->readers, reader, next)
    {
        if (concerns_all || reader->topic_id == topic_id)
            outdate_locked(client, reader);
    }
}

/* Without its connection, the client would not hear of a change. */
static bool are_parts_valid_locked(const struct client *client, const struct stream_reader *reader)
{
    return !reader->is_outdated && reader->connection == client->status.connections && client->status.node[0] != '\0';
}

static struct stream_part *find_part(const struct stream_reader *reader, uint64_t offset)
{
    struct stream_part *part = reader->parts;
    while (part != NULL && (offset < part->start || offset - part->start >= part->count))
        part = part->next;
    return part;
}

/* ---- asking ahead ------------------------------------------------------------------------------------------------ */

/* Fills the window behind the read. The parts have no gaps between them. */
static void ask_ahead_locked(struct client *client, const struct query *query, uint64_t topic_end)
{
    struct stream_reader *reader = reader_of(query->topic);
    bool is_steady = query->count == reader->last_count && query->count <= REQUEST_READ_BYTES_MAX;
    bool has_bounds = !is_steady || query->count < LARGE_READ_BYTES;
    if (reader->prev == NULL) {
        reader->topic_id = query->topic->id;
        reader->connection = client->status.connections;
        DL_APPEND(client->readers, reader);
    }
    reader->window_bytes = MAX(reader->window_bytes, MAX(WINDOW_BYTES_MIN, query->count));
    uint64_t part_bytes = has_bounds ? MIN(reader->window_bytes / 2, BOUNDED_PART_BYTES_MAX) : query->count;
    uint64_t start = reader->parts != NULL ? reader->parts->prev->start + reader->parts->prev->count : query->start;
    while (start < topic_end && start < query->start + query->count + reader->window_bytes &&
           reader->part_count < PARTS_MAX) {
        uint64_t count = MIN(part_bytes, topic_end - start);
        if (!add_part_locked(client, query->topic, start, count, has_bounds))
            return;
        start += count;
    }
}

/* Drops the parts that the reader has passed or cannot use, and asks for further ones if it reads in sequence. */
static void plan_locked(struct client *client, const struct query *query, const struct walrus_topic_info *info)
{
    struct stream_reader *reader = reader_of(query->topic);
    bool is_in_parts = find_part(reader, query->start) != NULL;
    /* A shell reads a block for each line, and seeks back to the end of that line. */
    bool goes_on = reader->last_count > 0 && query->start > reader->last_start && query->start <= reader->last_end;
    while (is_in_parts && reader->parts->start + reader->parts->count <= query->start)
        drop_first_part_locked(client, reader);
    if (!is_in_parts)
        drop_parts_locked(client, reader);
    if ((is_in_parts || goes_on) && query->start >= info->first_offset && info->gone_entries == 0 &&
        query->start < info->next_offset && query->count < info->next_offset - query->start)
        ask_ahead_locked(client, query, info->next_offset);
    reader->last_start = query->start;
    reader->last_count = query->count;
    reader->last_end = query->start + query->count;
}

/* The reader has had to wait for a part. */
static void adapt_window(struct stream_reader *reader, const struct stream_part *part)
{
    if (part->call->queued_ns < reader->adapted_ns)
        return; /* it was asked for with an earlier window */
    reader->adapted_ns = monotonic_ns();
    uint64_t taken_ns = reader->adapted_ns - part->call->queued_ns;
    if (taken_ns > SLOW_PART_NS)
        reader->window_bytes /= 2;
    else if (taken_ns < SLOW_PART_NS / 2)
        reader->window_bytes = MIN(reader->window_bytes * WINDOW_GROWTH, WINDOW_BYTES_MAX);
}

/* ---- reading from parts ------------------------------------------------------------------------------------------ */

static struct walrus_position get_position(struct wire_reader *reply)
{
    struct walrus_position position = {0};
    position.sequence = wire_number(reply);
    position.offset = wire_number(reply);
    position.entry_end = wire_number(reply);
    return position;
}

/* The position after a read that ends at `end`, within the part. False if the part does not tell. */
static bool find_position(struct stream_part *part, uint64_t end, struct walrus_position *position)
{
    struct wire_reader reply = {.at = part->call->reply.bytes, .left = part->call->reply.length};
    *position = get_position(&reply);
    if (end >= position->offset)
        return true;
    if (part->call->kind != GATEWAY_READ_BOUNDED)
        return false;
    if (part->lengths.at == NULL || end < part->entry_offset) {
        (void)wire_take(&reply, part->count);
        part->entry_sequence = wire_number(&reply);
        part->entry_offset = wire_number(&reply);
        part->lengths = reply;
    }
    while (end >= part->entry_offset) {
        struct wire_reader rest = part->lengths;
        uint64_t length = wire_varint(&rest);
        if (rest.failed)
            return false;
        if (length > end - part->entry_offset) {
            *position = (struct walrus_position){.sequence = part->entry_sequence,
                                                 .offset = part->entry_offset,
                                                 .entry_end = part->entry_offset + length};
            return true;
        }
        part->entry_sequence++;
        part->entry_offset += length;
        part->lengths = rest;
    }
    return false;
}

/* WALRUS_OK also if the part is of no use. */
static enum walrus_code await_part(struct client *client, struct stream_reader *reader, struct stream_part *part,
                                   bool *is_usable, struct walrus_error *error)
{
    struct call *call = part->call;
    pthread_mutex_lock(&client->mutex);
    bool must_wait = !call->is_done;
    pthread_mutex_unlock(&client->mutex);
    enum walrus_code code = must_wait ? call_await(client, call, error) : WALRUS_OK;
    *is_usable = false;
    if (code != WALRUS_OK) {
        part->call = NULL;
        return code;
    }
    if (must_wait)
        adapt_window(reader, part);
    pthread_mutex_lock(&client->mutex);
    bool is_valid = are_parts_valid_locked(client, reader);
    pthread_mutex_unlock(&client->mutex);
    *is_usable = is_valid && call->code == WALRUS_OK && call->reply.length >= POSITION_BYTES + part->count;
    return WALRUS_OK;
}

/* Copies what the parts have of the read. Sets `*is_usable` to false if the parts must be dropped. */
static enum walrus_code read_parts(const struct query *query, bool ends_entry, bool *is_usable,
                                   struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    struct stream_reader *reader = reader_of(query->topic);
    const uint64_t end = query->start + query->count;
    const uint64_t first_sequence = ends_entry ? query->position->sequence : 0;
    struct stream_part *part;
    *is_usable = true;
    while (*query->got < query->count && (part = find_part(reader, query->start + *query->got)) != NULL) {
        enum walrus_code code = await_part(client, reader, part, is_usable, error);
        if (!*is_usable)
            return code;
        uint64_t start = query->start + *query->got;
        uint64_t count = MIN(end, part->start + part->count) - start;
        struct walrus_position position = {.sequence = first_sequence + 1, .offset = end};
        *is_usable = (ends_entry && start + count == end) || find_position(part, start + count, &position);
        if (!*is_usable)
            return WALRUS_OK;
        memcpy((uint8_t *)query->bytes + *query->got, part->call->reply.bytes + POSITION_BYTES + (start - part->start),
               count);
        *query->got += count;
        if (query->position != NULL)
            *query->position = position;
    }
    return WALRUS_OK;
}

/* True if the read wants exactly the rest of the entry in which the last one ended. A mount keeps that rest aside. */
static bool wants_rest_of_entry(const struct query *query)
{
    const struct walrus_position *position = query->position;
    return position != NULL && position->offset < query->start && position->entry_end == query->start + query->count;
}

static enum walrus_code read_ahead(const struct query *query, struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    struct stream_reader *reader = reader_of(query->topic);
    struct walrus_topic_info info = {0};
    bool ends_entry = wants_rest_of_entry(query);
    bool is_usable = true;
    (void)topics_info(query->topic, false, &info, NULL);
    pthread_mutex_lock(&client->mutex);
    if (reader->is_busy) { /* with another thread */
        pthread_mutex_unlock(&client->mutex);
        return WALRUS_OK;
    }
    if (reader->prev != NULL && (!are_parts_valid_locked(client, reader) || query->start < info.first_offset))
        drop_parts_locked(client, reader);
    if (ends_entry)
        reader->last_end = query->start + query->count;
    else
        plan_locked(client, query, &info);
    reader->is_busy = true;
    pthread_mutex_unlock(&client->mutex);

    enum walrus_code code = read_parts(query, ends_entry, &is_usable, error);

    pthread_mutex_lock(&client->mutex);
    reader->is_busy = false;
    reader->used_ns = monotonic_ns();
    if (!is_usable || reader->is_outdated)
        drop_parts_locked(client, reader);
    pthread_mutex_unlock(&client->mutex);
    return code;
}

/* ---- reading from the node --------------------------------------------------------------------------------------- */

/* Adds up to `count` bytes to those that the query has got. */
static enum walrus_code read_now(const struct query *query, uint64_t count, struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    pthread_mutex_lock(&client->mutex);
    struct call *call = start_call_locked(client, GATEWAY_OPERATE, query->topic, query->start + *query->got, count);
    pthread_mutex_unlock(&client->mutex);
    if (call == NULL)
        return service_fail_memory(error, "read");
    enum walrus_code code = call_await(client, call, error);
    if (code != WALRUS_OK)
        return code;
    struct wire_reader reply = {.at = call->reply.bytes, .left = call->reply.length};
    const struct walrus_position position = get_position(&reply);
    code = call_outcome(call->code, &call->reply, error);
    if (code == WALRUS_OK && (reply.failed || reply.left > count))
        code = service_fail(error, WALRUS_E_IO, EPROTO, "the node sent a malformed reply");
    if (code == WALRUS_OK && reply.left > 0) {
        memcpy((uint8_t *)query->bytes + *query->got, reply.at, reply.left);
        *query->got += reply.left;
        /* The position in a reply without bytes means nothing, so the one after the last bytes stays. */
        if (query->position != NULL)
            *query->position = position;
    }
    call_free(call);
    return code;
}

enum walrus_code stream_read(const struct query *query, struct walrus_error *error)
{
    *query->got = 0;
    if (query->count == 0)
        return read_now(query, 0, error);
    enum walrus_code code = read_ahead(query, error);
    for (size_t wanted = *query->got; code == WALRUS_OK && wanted == *query->got && wanted < query->count;) {
        uint64_t count = MIN(query->count - wanted, REQUEST_READ_BYTES_MAX);
        wanted += count;
        code = read_now(query, count, error);
    }
    return *query->got > 0 && code == WALRUS_E_DAMAGED ? WALRUS_OK : code;
}
