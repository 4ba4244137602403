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
 *
 * A reader that wants many bytes lets the node send the frames of its packs as they are stored. The client cannot know
 * where frames begin, so a part gets those that begin within it. Once unpacked, it has their bytes in place of those
 * that were asked for, which may be none. Its delimiters tell where the entries end.
 */
#include "network/remote/client/client_state.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include <utlist.h>

#include "network/remote/client/client_frames.h"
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
/* A reader takes frames once it has asked for so much in sequence: half a frame, so no small read pays for one. */
constexpr uint64_t PACKED_RUN_BYTES_MIN = 256 << 10;

/* What a part asks for. */
enum reply_form : uint8_t {
    PART_PLAIN,
    PART_ALL_FRAMES,  /* each frame that has some of its bytes */
    PART_LATER_FRAMES /* not one that begins in the part before */
};

struct stream_part {
    uint64_t start;
    uint64_t count;
    uint64_t charged_bytes;
    enum reply_form form;
    bool has_bounds; /* if its bytes come plain */
    struct call *call;
    struct unpacked unpacked;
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
static struct call *start_call_locked(struct client *client, struct service_topic *topic,
                                      const struct stream_part *part)
{
    const struct query read = {QUERY_STREAM, .topic = topic, .start = part->start, .count = part->count};
    struct operation_request request;
    request_from_query(&request, &read);
    struct call *call = client_operation_call(&request);
    if (call == NULL)
        return NULL;
    call->kind = part->has_bounds ? GATEWAY_READ_BOUNDED : GATEWAY_OPERATE;
    if (part->form != PART_PLAIN && !call->message.failed) {
        call->kind = GATEWAY_READ_PACKED;
        wire_store64(call->message.bytes + GATEWAY_HEADER_BYTES,
                     (part->has_bounds ? GATEWAY_ELSE_BOUNDED : 0) |
                         (part->form == PART_LATER_FRAMES ? GATEWAY_FOLLOWS_PART : 0));
    }
    call_start_locked(client, call);
    return call;
}

static bool is_unpacked(const struct stream_part *part)
{
    return part->unpacked.text.length > 0;
}

/* The bytes that a part has, or is expected to have. */
static uint64_t start_of(const struct stream_part *part)
{
    return is_unpacked(part) ? part->unpacked.offset : part->start;
}

static uint64_t end_of(const struct stream_part *part)
{
    return start_of(part) + (is_unpacked(part) ? part->unpacked.text.length : part->count);
}

static enum reply_form next_form_locked(const struct client *client, const struct stream_reader *reader)
{
    if (reader->unpacker == NULL || reader->refuses_frames || !client_takes_packs_locked(client))
        return PART_PLAIN;
    return reader->parts != NULL && reader->parts->prev->form != PART_PLAIN ? PART_LATER_FRAMES : PART_ALL_FRAMES;
}

/* False if the memory for reading ahead is used up. */
static bool add_part_locked(struct client *client, const struct query *query, uint64_t start, uint64_t count,
                            bool has_bounds)
{
    struct stream_reader *reader = reader_of(query->topic);
    const enum reply_form form = next_form_locked(client, reader);
    /* The bounds can be as long as the bytes. */
    uint64_t charged_bytes = (has_bounds ? 2 * count : count) + PART_OVERHEAD_BYTES;
    bool has_room = atomic_fetch_add(ahead_bytes_of(client), charged_bytes) + charged_bytes <= AHEAD_BYTES_MAX;
    /* A few fast readers must not keep the others from their packs. The number of unpackers bounds these parts. */
    if (!has_room && form != PART_PLAIN && start < query->start + MIN(query->count, REQUEST_READ_BYTES_MAX)) {
        *ahead_bytes_of(client) -= charged_bytes;
        charged_bytes = 0;
        has_room = true;
    }
    const struct stream_part wanted = {
        .start = start, .count = count, .charged_bytes = charged_bytes, .form = form, .has_bounds = has_bounds};
    struct stream_part *part = has_room ? malloc(sizeof *part) : NULL;
    struct call *call = part != NULL ? start_call_locked(client, query->topic, &wanted) : NULL;
    if (call == NULL) {
        *ahead_bytes_of(client) -= charged_bytes;
        free(part);
        return false;
    }
    *part = wanted;
    part->call = call;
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
    unpacker_take_back(reader->unpacker, &part->unpacked);
    free(part);
}

static void drop_parts_locked(struct client *client, struct stream_reader *reader)
{
    while (reader->parts != NULL)
        drop_first_part_locked(client, reader);
    if (reader->prev != NULL)
        DL_DELETE(client->readers, reader);
    unpacker_destroy(reader->unpacker);
    reader->unpacker = NULL;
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
    while (part != NULL && (offset < start_of(part) || offset >= end_of(part)))
        part = part->next;
    return part;
}

/* ---- asking ahead ------------------------------------------------------------------------------------------------ */

/* Asks for parts until they reach `until`, but for no byte from `end` on. They have no gaps between them. */
static void add_parts_locked(struct client *client, const struct query *query, uint64_t until, uint64_t end,
                             uint64_t part_bytes, bool has_bounds)
{
    struct stream_reader *reader = reader_of(query->topic);
    if (reader->prev == NULL) {
        reader->topic_id = query->topic->id;
        reader->connection = client->status.connections;
        DL_APPEND(client->readers, reader);
    }
    uint64_t start = reader->parts != NULL ? reader->parts->prev->start + reader->parts->prev->count : query->start;
    while (start < MIN(until, end) && reader->part_count < PARTS_MAX) {
        uint64_t count = MIN(part_bytes, end - start);
        if (!add_part_locked(client, query, start, count, has_bounds))
            return;
        start += count;
    }
}

/* Fills the window behind the read. */
static void ask_ahead_locked(struct client *client, const struct query *query, uint64_t topic_end)
{
    struct stream_reader *reader = reader_of(query->topic);
    bool is_steady = query->count == reader->last_count && query->count <= REQUEST_READ_BYTES_MAX;
    bool has_bounds = !is_steady || query->count < LARGE_READ_BYTES;
    reader->window_bytes = MAX(reader->window_bytes, MAX(WINDOW_BYTES_MIN, query->count));
    uint64_t part_bytes = has_bounds ? MIN(reader->window_bytes / 2, BOUNDED_PART_BYTES_MAX) : query->count;
    add_parts_locked(client, query, query->start + query->count + reader->window_bytes, topic_end, part_bytes,
                     has_bounds);
}

/* The read is at retained bytes of a topic without gaps. Those before `topic_end` exist. */
static void ask_locked(struct client *client, const struct query *query, bool is_in_sequence, uint64_t topic_end)
{
    struct stream_reader *reader = reader_of(query->topic);
    const uint64_t count = MIN(query->count, topic_end - query->start);
    const uint64_t end = query->start + count;
    const bool is_packed = query->flags == STREAM_IS_PACKED;
    const bool is_long_run = end + reader->window_bytes - reader->run_start >= PACKED_RUN_BYTES_MIN;
    /* A small read that reaches the end is a follower's. It must ask the node anyway. */
    if (end == topic_end && count < PACKED_RUN_BYTES_MIN && !is_packed)
        return;
    if (reader->unpacker == NULL && (is_long_run || is_packed))
        reader->unpacker = unpacker_create();
    if (is_in_sequence && end < topic_end)
        ask_ahead_locked(client, query, topic_end);
    else if (reader->unpacker != NULL)
        add_parts_locked(client, query, end, end, REQUEST_READ_BYTES_MAX, false);
}

/* Drops the parts that the reader has passed or cannot use, and asks for further ones if it reads in sequence. */
static void plan_locked(struct client *client, const struct query *query, const struct walrus_topic_info *info)
{
    struct stream_reader *reader = reader_of(query->topic);
    bool is_in_parts = find_part(reader, query->start) != NULL;
    /* A shell reads a block for each line, and seeks back to the end of that line. */
    bool goes_on = reader->last_count > 0 && query->start > reader->last_start && query->start <= reader->last_end;
    while (is_in_parts && end_of(reader->parts) <= query->start)
        drop_first_part_locked(client, reader);
    if (!is_in_parts)
        drop_parts_locked(client, reader);
    reader->run_start = is_in_parts || goes_on ? MIN(reader->run_start, query->start) : query->start;
    if (query->start >= info->first_offset && info->gone_entries == 0 && query->start < info->next_offset)
        ask_locked(client, query, is_in_parts || goes_on, info->next_offset);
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
    if (is_unpacked(part)) {
        *position = unpacked_position(&part->unpacked, end);
        return true;
    }
    struct wire_reader reply = {.at = part->call->reply.bytes, .left = part->call->reply.length};
    *position = get_position(&reply);
    if (end >= position->offset)
        return true;
    if (!part->has_bounds)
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

/* Sets `*is_valid` to false if the parts must be dropped. */
static enum walrus_code await_reply(struct client *client, struct stream_reader *reader, struct stream_part *part,
                                    bool *is_valid, struct walrus_error *error)
{
    struct call *call = part->call;
    pthread_mutex_lock(&client->mutex);
    bool must_wait = !call->is_done;
    pthread_mutex_unlock(&client->mutex);
    enum walrus_code code = must_wait ? call_await(client, call, error) : WALRUS_OK;
    *is_valid = false;
    if (code != WALRUS_OK) {
        part->call = NULL;
        return code;
    }
    if (must_wait)
        adapt_window(reader, part);
    pthread_mutex_lock(&client->mutex);
    *is_valid = are_parts_valid_locked(client, reader);
    pthread_mutex_unlock(&client->mutex);
    return WALRUS_OK;
}

/* Unpacks a reply with frames. Returns the form in which the part gets the byte at `offset`, which may be its own. */
static enum reply_form open_reply(struct client *client, struct stream_reader *reader, struct stream_part *part,
                                  uint64_t offset)
{
    if (!part->call->is_packed)
        return client_note_packs_refused(client, part->call) ? PART_PLAIN : part->form;
    if (!is_unpacked(part) && !unpacker_unpack(reader->unpacker, &part->call->reply, &part->unpacked)) {
        reader->refuses_frames = true;
        return PART_PLAIN;
    }
    if (is_unpacked(part) && offset >= start_of(part) && offset < end_of(part))
        return part->form;
    /* The part before has come plain, or the reader has jumped over it. */
    return part->form == PART_LATER_FRAMES ? PART_ALL_FRAMES : PART_PLAIN;
}

/* Waits until the part has the byte at `offset`. WALRUS_OK also if the part is of no use. */
static enum walrus_code await_part(struct service_topic *topic, struct stream_part *part, uint64_t offset,
                                   bool *is_usable, struct walrus_error *error)
{
    struct client *client = topic->service->own;
    struct stream_reader *reader = reader_of(topic);
    enum walrus_code code = await_reply(client, reader, part, is_usable, error);
    while (*is_usable && part->form != PART_PLAIN) {
        const enum reply_form form = open_reply(client, reader, part, offset);
        if (form == part->form)
            break;
        unpacker_take_back(reader->unpacker, &part->unpacked);
        call_free(part->call);
        part->form = form;
        pthread_mutex_lock(&client->mutex);
        part->call = start_call_locked(client, topic, part);
        pthread_mutex_unlock(&client->mutex);
        *is_usable = part->call != NULL;
        if (*is_usable)
            code = await_reply(client, reader, part, is_usable, error);
    }
    if (*is_usable && !is_unpacked(part))
        *is_usable = part->call->code == WALRUS_OK && part->call->reply.length >= POSITION_BYTES + part->count;
    return code;
}

static const uint8_t *bytes_of(const struct stream_part *part)
{
    return is_unpacked(part) ? part->unpacked.text.bytes : part->call->reply.bytes + POSITION_BYTES;
}

/* Copies what the parts have of the read. Sets `*is_usable` to false if the parts must be dropped. */
static enum walrus_code read_parts(const struct query *query, bool ends_entry, bool *is_usable,
                                   struct walrus_error *error)
{
    struct stream_reader *reader = reader_of(query->topic);
    const uint64_t end = query->start + query->count;
    const uint64_t first_sequence = ends_entry ? query->position->sequence : 0;
    struct stream_part *part;
    *is_usable = true;
    while (*query->got < query->count && (part = find_part(reader, query->start + *query->got)) != NULL) {
        uint64_t start = query->start + *query->got;
        enum walrus_code code = await_part(query->topic, part, start, is_usable, error);
        if (!*is_usable)
            return code;
        uint64_t count = MIN(end, end_of(part)) - start;
        struct walrus_position position = {.sequence = first_sequence + 1, .offset = end};
        *is_usable = (ends_entry && start + count == end) || find_position(part, start + count, &position);
        if (!*is_usable)
            return WALRUS_OK;
        memcpy((uint8_t *)query->bytes + *query->got, bytes_of(part) + (start - start_of(part)), count);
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

/* Gives the parts to this thread, and drops those that are outdated. False if another thread has them. */
static bool enter_locked(struct client *client, struct stream_reader *reader, uint64_t offset,
                         const struct walrus_topic_info *info)
{
    if (reader->is_busy)
        return false;
    if (reader->prev != NULL && (!are_parts_valid_locked(client, reader) || offset < info->first_offset))
        drop_parts_locked(client, reader);
    reader->is_busy = true;
    return true;
}

static void leave(struct client *client, struct stream_reader *reader, bool is_usable)
{
    pthread_mutex_lock(&client->mutex);
    reader->is_busy = false;
    reader->used_ns = monotonic_ns();
    if (!is_usable || reader->is_outdated)
        drop_parts_locked(client, reader);
    pthread_mutex_unlock(&client->mutex);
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
    if (!enter_locked(client, reader, query->start, &info)) {
        pthread_mutex_unlock(&client->mutex);
        return WALRUS_OK;
    }
    if (ends_entry)
        reader->last_end = query->start + query->count;
    else
        plan_locked(client, query, &info);
    pthread_mutex_unlock(&client->mutex);

    enum walrus_code code = read_parts(query, ends_entry, &is_usable, error);
    leave(client, reader, is_usable);
    return code;
}

/* ---- seeking in parts -------------------------------------------------------------------------------------------- */

/* A reader of whole entries seeks to the end of its next read. The node would decode a frame for each such seek. */
enum walrus_code stream_seek(const struct query *query, bool *is_found, struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    struct stream_reader *reader = reader_of(query->topic);
    struct walrus_topic_info info = {0};
    enum walrus_code code = WALRUS_OK;
    bool is_usable = true;
    *is_found = false;
    (void)topics_info(query->topic, false, &info, NULL);
    pthread_mutex_lock(&client->mutex);
    uint64_t offset = reader->last_end;
    const bool is_near = query->start >= offset && query->start - offset <= REQUEST_READ_BYTES_MAX;
    const bool has_entered = is_near && enter_locked(client, reader, offset, &info);
    pthread_mutex_unlock(&client->mutex);
    if (!has_entered)
        return WALRUS_OK;
    /* The frame that has the offset may belong to an earlier part, so they are unpacked in their order. */
    struct stream_part *part = reader->parts != NULL && is_unpacked(reader->parts) ? find_part(reader, offset) : NULL;
    while (part != NULL && !*is_found) {
        code = await_part(query->topic, part, offset, &is_usable, error);
        if (!is_usable || !is_unpacked(part))
            break;
        offset = end_of(part);
        *is_found = query->start < offset;
        if (*is_found)
            *query->position = unpacked_position(&part->unpacked, query->start);
        part = find_part(reader, offset);
    }
    if (*is_found)
        query->position->entry_end = 0;
    leave(client, reader, is_usable);
    return code;
}

/* ---- reading from the node --------------------------------------------------------------------------------------- */

/* Adds up to `count` bytes to those that the query has got. */
static enum walrus_code read_now(const struct query *query, uint64_t count, struct walrus_error *error)
{
    struct client *client = query->topic->service->own;
    const struct stream_part wanted = {.start = query->start + *query->got, .count = count};
    pthread_mutex_lock(&client->mutex);
    struct call *call = start_call_locked(client, query->topic, &wanted);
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
