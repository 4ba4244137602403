#include "store/read/read_packed.h"

#include <string.h>

#include "base/bytes.h"
#include "store/block/pack_view.h"

/* The part of one frame that a read takes. */
struct piece {
    const struct block *block;
    const struct pack_frame *frame;
    const struct frame_stream *stream;
    uint32_t start; /* in the frame's stream */
    uint32_t end;
};

/* The last frame that begins at or before the offset, which is relative to the block's. */
static uint32_t frame_of_offset(const struct pack_contents *contents, uint64_t offset)
{
    uint32_t low = 0;
    uint32_t high = contents->frame_count;
    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;
        if (contents->frames[middle].stream_offset <= offset)
            low = middle;
        else
            high = middle;
    }
    return low;
}

/* False if a later block has taken the place of some of the frame's entries. */
static bool belongs_to_topic(struct walrus_topic *topic, const struct piece *piece)
{
    uint64_t last = piece->block->first_sequence + piece->frame->index + piece->stream->entry_count - 1;
    struct block *holder = NULL;
    uint64_t block_end = 0;
    if (!topic_find_block(topic, last, &holder, &block_end))
        return false;
    bool is_same = holder == piece->block && last < block_end;
    topic_block_release(topic, holder);
    return is_same;
}

/* The places of records are known only at the ends of a frame, so the hint is one of these. */
static struct walrus_position position_after(const struct piece *piece, uint8_t delimiter)
{
    const struct frame_stream *stream = piece->stream;
    const uint64_t first_sequence = piece->block->first_sequence + piece->frame->index;
    const uint64_t first_offset = piece->block->first_offset + piece->frame->stream_offset;
    const uint8_t *before = memrchr(stream->bytes, delimiter, piece->end);
    const size_t entry_start = before ? (size_t)(before - stream->bytes) + 1 : 0;
    struct walrus_position position = {
        .sequence = first_sequence + frame_stream_entries_before(stream, piece->end),
        .offset = first_offset + entry_start,
        .hint_block = piece->block->index,
        .hint_place = piece->frame->place,
        .hint_sequence = first_sequence,
        .hint_offset = first_offset + piece->end,
    };
    if (entry_start < piece->end) {
        const uint8_t *after = memchr(stream->bytes + piece->end, delimiter, stream->size - piece->end);
        position.entry_end = first_offset + (size_t)(after - stream->bytes) + 1;
    }
    if (piece->end == stream->size) {
        position.hint_place += piece->frame->plain_bytes;
        position.hint_sequence = position.sequence;
    }
    return position;
}

static size_t read_frame(struct walrus_topic *topic, const struct block *block, const struct pack_contents *contents,
                         struct walrus_position *position, uint64_t offset, uint8_t *buffer, size_t size, bool may_wait)
{
    const uint32_t number = frame_of_offset(contents, offset - block->first_offset);
    struct piece piece = {.block = block, .frame = &contents->frames[number]};
    struct cached_part *part = NULL;
    if (pack_view_stream(block->pack, contents, number, may_wait, &part) < 0)
        return 0;
    piece.stream = cached_part_bytes(part);
    const uint64_t start = offset - block->first_offset - piece.frame->stream_offset;
    if (start < piece.stream->size && belongs_to_topic(topic, &piece)) {
        piece.start = (uint32_t)start;
        piece.end = (uint32_t)min_u64(piece.stream->size, start + size);
        memcpy(buffer, piece.stream->bytes + piece.start, piece.end - piece.start);
        *position = position_after(&piece, piece.stream->delimiter);
    }
    frame_cache_release(block->pack->cache, part);
    return piece.end - piece.start;
}

/* Reads from the one frame that has the offset. */
static size_t read_piece(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset, uint8_t *buffer,
                         size_t size, bool may_wait)
{
    struct block *block = NULL;
    struct cached_part *index = NULL;
    size_t got = 0;
    if (!topic_find_block_by_offset(topic, offset, &block))
        return 0;
    if (block->pack && pack_view_index(block->pack, may_wait, &index) == 0) {
        const struct pack_contents *contents = cached_part_bytes(index);
        if (contents->frame_count > 0)
            got = read_frame(topic, block, contents, position, offset, buffer, size, may_wait);
        frame_cache_release(block->pack->cache, index);
    }
    topic_block_release(topic, block);
    return got;
}

size_t read_packed_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset, uint8_t *buffer,
                          size_t size, bool may_wait)
{
    size_t done = 0;
    while (topic->delimiter_bytes > 0 && done < size) {
        size_t got = read_piece(topic, position, offset + done, buffer + done, size - done, may_wait);
        if (got == 0)
            break;
        done += got;
    }
    return done;
}
