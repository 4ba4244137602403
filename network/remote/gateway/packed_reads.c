#include "network/remote/gateway/packed_reads.h"

#include <stdckdint.h>
#include <stdlib.h>

#include <walrus/walrus_metadata.h>
#include <zstd.h>

#include "network/remote/protocol/protocol.h"
#include "service/base/spare.h"
#include "service/core/frames.h"

/* Fewer bytes are not worth the client's second round trip. */
constexpr uint64_t COLUMNS_STREAM_BYTES_MIN = 16 << 10;
constexpr int COLUMNS_LEVEL = 1;

/* ---- bytes ---- */

/* The frames of a list that a reply needs. */
struct chosen_frames {
    const uint8_t *first;
    const uint8_t *end;
    struct walrus_position after;
};

/* The head of the next frame names the entry after them. Without one it takes a seek, which decodes a frame. */
static bool choose_frames(struct service_topic *topic, struct wire_reader list, uint64_t start, uint64_t end,
                          bool follows_part, struct chosen_frames *chosen)
{
    struct walrus_frame frame;
    uint64_t covered = start;
    *chosen = (struct chosen_frames){.first = list.at, .end = list.at};
    while (frames_next(&list, &frame) != nullptr) {
        if (covered >= end) {
            chosen->after = (struct walrus_position){.sequence = frame.sequence, .offset = frame.offset};
            return frame.offset == covered;
        }
        if (follows_part && frame.offset < start)
            chosen->first = list.at;
        chosen->end = list.at;
        covered = frame.offset + frame.stream_bytes;
    }
    return covered >= end && service_seek_offset(topic, covered, &chosen->after, nullptr) == WALRUS_OK &&
           chosen->after.offset == covered;
}

bool packed_put_frames(struct service_topic *topic, uint64_t start, uint64_t count, bool follows_part,
                       struct buffer *to)
{
    uint64_t end;
    if (count == 0 || ckd_add(&end, start, count))
        return false;
    /* A frame may stick out at each end, and one more follows. */
    const size_t size = count + 3 * FRAMES_BYTES;
    uint8_t *room = spare_allocate(size);
    struct wire_reader list = {.at = room};
    struct chosen_frames chosen;
    const bool is_packed = room != nullptr &&
                           service_read_frames_until(topic, start, end, room, size, &list.left) == WALRUS_OK &&
                           choose_frames(topic, list, start, end, follows_part, &chosen);
    if (is_packed) {
        wire_put_number(to, chosen.after.sequence);
        buffer_append(to, chosen.first, (size_t)(chosen.end - chosen.first));
    }
    spare_free(room);
    return is_packed;
}

/* ---- entries ---- */

static bool is_in_frame(struct service_topic *topic, uint64_t offset)
{
    void *room = malloc(FRAMES_BYTES);
    size_t got = 0;
    if (room != nullptr && service_read_frames_until(topic, offset, 0, room, FRAMES_BYTES, &got) != WALRUS_OK)
        got = 0;
    free(room);
    return got > 0;
}

/* Whether the payloads, each with one delimiter, make up the stream from the first entry to `after`. */
static bool fill_stream(const struct walrus_entries *entries, const struct walrus_position *after)
{
    uint64_t offset = entries->items->offset;
    for (size_t i = 0; i < entries->count; i++) {
        if (entries->items[i].offset != offset || entries->items[i].sequence != entries->items->sequence + i)
            return false;
        offset += entries->items[i].length + 1;
    }
    return offset == after->offset && entries->items->sequence + entries->count == after->sequence;
}

static void put_columns(const struct walrus_entries *entries, struct buffer *columns)
{
    uint64_t time_ns = 0;
    for (size_t i = 0; i < entries->count; i++)
        wire_put_varint(columns, entries->items[i].length);
    for (size_t i = 0; i < entries->count; i++) {
        const struct walrus_slice metadata = walrus_entry_metadata(&entries->items[i]);
        wire_put_varint(columns, entries->items[i].time_ns - time_ns);
        wire_put_varint(columns, metadata.length);
        if (metadata.length > 0)
            buffer_append(columns, metadata.data, metadata.length);
        time_ns = entries->items[i].time_ns;
    }
}

static bool compress_columns(const struct buffer *columns, struct buffer *packed)
{
    const size_t bound = ZSTD_compressBound(columns->length);
    if (columns->failed || columns->length > GATEWAY_COLUMNS_BYTES_MAX || buffer_reserve(packed, bound) == nullptr)
        return false;
    packed->length = ZSTD_compress(packed->bytes, bound, columns->bytes, columns->length, COLUMNS_LEVEL);
    return !ZSTD_isError(packed->length);
}

bool packed_put_columns(struct service_topic *topic, const struct walrus_entries *entries,
                        const struct walrus_position *after, struct buffer *to)
{
    if (entries->count < 2 || after->offset - entries->items->offset < COLUMNS_STREAM_BYTES_MIN ||
        !fill_stream(entries, after) || !is_in_frame(topic, entries->items->offset))
        return false;
    struct buffer columns = {0};
    struct buffer packed = {0};
    put_columns(entries, &columns);
    const bool is_packed = compress_columns(&columns, &packed);
    if (is_packed) {
        wire_put_number(to, after->sequence);
        wire_put_number(to, after->offset);
        wire_put_number(to, entries->count);
        wire_put_number(to, after->offset - entries->items->offset);
        buffer_append(to, packed.bytes, packed.length);
    }
    buffer_free(&columns);
    buffer_free(&packed);
    return is_packed;
}
