/*
 * client_entries.c - reads many entries, and takes their payloads from the stream if they are packed.
 *
 * The node then sends only their lengths, times and metadata. So these reads get the packs in the same way as any read
 * of bytes. If that second step fails, the client asks for the whole entries, and the node reports the reason.
 */
#include "network/remote/client/client_state.h"

#include <stdlib.h>

#include <zstd.h>

#include "service/request/reply.h"

/* A packed reply, and the bytes that belong to it. */
struct split_entries {
    struct walrus_position after;
    uint64_t count;
    uint64_t stream_bytes;
    struct buffer columns;
    struct buffer stream;
};

static bool get_columns(const struct buffer *reply, struct split_entries *split)
{
    struct wire_reader reader = {.at = reply->bytes, .left = reply->length};
    split->after.sequence = wire_number(&reader);
    split->after.offset = wire_number(&reader);
    split->count = wire_number(&reader);
    split->stream_bytes = wire_number(&reader);
    if (reader.failed || split->stream_bytes > GATEWAY_BODY_MAX || split->stream_bytes > split->after.offset)
        return false;
    const unsigned long long size = ZSTD_getFrameContentSize(reader.at, reader.left);
    void *room =
        size <= GATEWAY_COLUMNS_BYTES_MAX && split->count <= size ? buffer_extend(&split->columns, size) : nullptr;
    return room != nullptr && ZSTD_decompress(room, size, reader.at, reader.left) == size;
}

/* Another connection may lead to another history, with other bytes at the same offsets. */
static bool get_stream(struct client *client, struct service_topic *topic, uint64_t connection,
                       struct split_entries *split)
{
    size_t got = 0;
    struct query read = {QUERY_STREAM, STREAM_IS_PACKED, .topic = topic, .count = split->stream_bytes, .got = &got};
    read.start = split->after.offset - split->stream_bytes;
    read.bytes = buffer_extend(&split->stream, split->stream_bytes);
    if (read.bytes == nullptr || stream_read(&read, &(struct walrus_error){0}) != WALRUS_OK || got < read.count)
        return false;
    pthread_mutex_lock(&client->mutex);
    const bool is_same_connection = client->status.connections == connection;
    pthread_mutex_unlock(&client->mutex);
    return is_same_connection;
}

/* Makes the reply that the node would have sent with the payloads (reply.c). */
static bool join(const struct split_entries *split, struct buffer *reply)
{
    struct wire_reader lengths = {.at = split->columns.bytes, .left = split->columns.length};
    struct wire_reader rest = lengths;
    struct wire_reader stream = {.at = split->stream.bytes, .left = split->stream.length};
    uint64_t time_ns = 0;
    for (uint64_t i = 0; i < split->count; i++)
        (void)wire_varint(&rest);
    wire_put_number(reply, split->after.sequence);
    wire_put_number(reply, split->after.offset);
    wire_put_number(reply, split->count);
    /* Each entry's metadata comes out of the columns, and its payload out of the stream. */
    const size_t rows_bytes = split->count * REPLY_ENTRY_ROW_BYTES;
    uint8_t *row =
        buffer_reserve(reply, rows_bytes + split->count * REQUEST_METADATA_LENGTH_BYTES + rest.left + stream.left);
    if (row == nullptr)
        return false;
    uint8_t *at = row + rows_bytes;
    for (uint64_t left = split->count; left > 0; left--, row += REPLY_ENTRY_ROW_BYTES) {
        const uint64_t offset = split->after.offset - stream.left;
        const uint64_t length = wire_varint(&lengths);
        time_ns += wire_varint(&rest);
        const uint64_t metadata_bytes = wire_varint(&rest);
        const uint8_t *metadata = wire_take(&rest, metadata_bytes);
        const uint8_t *payload = length < stream.left ? wire_take(&stream, length + 1) : nullptr;
        if (metadata == nullptr || payload == nullptr)
            return false;
        wire_store32(row, (uint32_t)length);
        wire_store32(row + 4, (uint32_t)metadata_bytes + REQUEST_METADATA_LENGTH_BYTES);
        wire_store64(row + 8, split->after.sequence - left);
        wire_store64(row + 16, offset);
        wire_store64(row + 24, time_ns);
        at = mempcpy(at, metadata, metadata_bytes);
        *at++ = (uint8_t)metadata_bytes;
        *at++ = (uint8_t)(metadata_bytes >> 8);
        at = mempcpy(at, payload, length);
    }
    reply->length = (size_t)(at - reply->bytes);
    return stream.left == 0 && rest.left == 0;
}

bool entries_add_payloads(struct client *client, struct service_topic *topic, struct call *call)
{
    struct split_entries split = {0};
    struct buffer reply = {0};
    const bool is_whole = get_columns(&call->reply, &split) && get_stream(client, topic, call->connection, &split) &&
                          join(&split, &reply);
    buffer_free(&split.columns);
    buffer_free(&split.stream);
    buffer_free(&call->reply);
    call->reply = reply;
    return is_whole;
}
