#include "service/core/frames.h"

#include <isa-l/crc.h>

#include "service/core/backend.h"

enum { AT_OFFSET = 8, AT_STREAM_BYTES = 16, AT_STORED_BYTES = 20, AT_CRC = 24 };

/* The flag of a query whose `id` says where the list ends. No request carries either. */
constexpr uint32_t HAS_UNTIL = 1;

enum walrus_code service_read_frames(struct service_topic *topic, uint64_t offset, void *list, size_t size, size_t *got,
                                     struct walrus_error *error)
{
    struct query read = {QUERY_FRAMES, .topic = topic, .start = offset, .count = size, .bytes = list};
    read.got = got;
    return service_query(topic->service, &read, READ_FRESH, error);
}

enum walrus_code service_read_frames_until(struct service_topic *topic, uint64_t offset, uint64_t until, void *list,
                                           size_t size, size_t *got)
{
    struct query read = {QUERY_FRAMES, HAS_UNTIL, .topic = topic, .start = offset, .count = size, .id = until};
    read.bytes = list;
    read.got = got;
    return service_query(topic->service, &read, READ_FRESH, nullptr);
}

size_t frames_copy(struct walrus_topic *topic, const struct query *read)
{
    const uint64_t until = read->flags == HAS_UNTIL ? read->id : UINT64_MAX;
    const size_t size = read->count;
    uint8_t *list = read->bytes;
    uint64_t offset = read->start;
    struct walrus_frame frame;
    size_t used = 0;
    while (size - used > FRAME_HEAD_BYTES &&
           walrus_read_frame(topic, offset, &frame, list + used + FRAME_HEAD_BYTES, size - used - FRAME_HEAD_BYTES)) {
        wire_store64(list + used, frame.sequence);
        wire_store64(list + used + AT_OFFSET, frame.offset);
        wire_store32(list + used + AT_STREAM_BYTES, frame.stream_bytes);
        wire_store32(list + used + AT_STORED_BYTES, frame.stored_bytes);
        wire_store32(list + used + AT_CRC, frame.crc);
        used += FRAME_HEAD_BYTES + frame.stored_bytes;
        offset = frame.offset + frame.stream_bytes;
        if (frame.offset >= until)
            break;
    }
    return used;
}

const uint8_t *frames_next(struct wire_reader *list, struct walrus_frame *frame)
{
    const uint8_t *head = wire_take(list, FRAME_HEAD_BYTES);
    if (head == NULL)
        return NULL;
    *frame = (struct walrus_frame){.sequence = wire_load64(head),
                                   .offset = wire_load64(head + AT_OFFSET),
                                   .stream_bytes = wire_load32(head + AT_STREAM_BYTES),
                                   .stored_bytes = wire_load32(head + AT_STORED_BYTES),
                                   .crc = wire_load32(head + AT_CRC)};
    return frame->stream_bytes <= WALRUS_FRAME_BYTES_MAX ? wire_take(list, frame->stored_bytes) : NULL;
}

bool frames_decompress(ZSTD_DCtx *decompressor, const struct walrus_frame *frame, const uint8_t *stored, uint8_t *text)
{
    if (frame->stored_bytes == frame->stream_bytes)
        memcpy(text, stored, frame->stream_bytes);
    else if (ZSTD_decompressDCtx(decompressor, text, frame->stream_bytes, stored, frame->stored_bytes) !=
             frame->stream_bytes)
        return false;
    return ~crc32_iscsi(text, (int)frame->stream_bytes, ~0U) == frame->crc;
}
