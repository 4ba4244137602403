#include "store/read/read_packed.h"

#include <string.h>

#include <walrus/walrus_compress.h>

#include "base/array.h"
#include "base/bytes.h"
#include "io/lock_file.h"
#include "store/block/pack_view.h"
#include "store/state/log_state.h"

/* What is left of one call. */
struct packed_read {
    struct walrus_topic *topic;
    struct walrus_position *position;
    uint64_t offset;
    uint8_t *out;
    size_t left;
    bool may_wait;
};

/* The part of one frame that a read takes. */
struct piece {
    const struct block *block;
    const struct pack_frame *frame;
    const struct frame_stream *stream;
    uint32_t end; /* in the frame's stream */
};

/* The last frame that begins at or before the offset, which is relative to the block's. */
static uint32_t frame_of_offset(const struct pack_contents *contents, uint64_t offset)
{
    size_t after = LOWER_BOUND(i, contents->frame_count, contents->frames[i].stream_offset <= offset);
    return after > 0 ? (uint32_t)after - 1 : 0;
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
static struct walrus_position position_after(const struct piece *piece)
{
    const struct frame_stream *stream = piece->stream;
    const uint8_t delimiter = stream->delimiter;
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

/* ---- decoding ahead ---- */

/* The frames that come after one that has been read, in the order of the stream. */
struct frames_ahead {
    uint64_t sequence; /* an entry of the block to continue in */
    uint32_t skipped;  /* frames to pass over from the start of that block */
    unsigned wanted;
    bool are_streams; /* otherwise their records are wanted */
};

static constexpr unsigned RECORD_FRAMES_AHEAD = 2; /* what one batch of a consumer can span */

/* Returns false if decoding ahead cannot go on after this pack. */
static bool decode_ahead_in(struct pack_view *pack, struct frames_ahead *frames, bool may_wait)
{
    struct cached_part *index = NULL;
    if (pack_view_index(pack, may_wait, &index) < 0)
        return false;
    const struct pack_contents *contents = cached_part_bytes(index);
    bool goes_on = contents->frame_count > 0;
    for (uint32_t i = frames->skipped; goes_on && i < contents->frame_count && frames->wanted > 0; i++) {
        goes_on = pack_view_decode_ahead(pack, contents, i, frames->are_streams, may_wait);
        frames->wanted--;
    }
    frames->skipped -= (uint32_t)min_u64(frames->skipped, contents->frame_count);
    frame_cache_release(pack->cache, index);
    return goes_on;
}

/* `run` is what the reader has just read. The longer it has gone straight on, the more frames it gets. */
static void decode_ahead(struct walrus_topic *topic, struct frame_run run, struct frames_ahead frames, bool may_wait)
{
    struct walrus_log *log = topic->log;
    if (log->io->no_threads || log->births != lock_file_births) /* a forked child gets no thread */
        return;
    frames.wanted = (unsigned)min_u64(frames.wanted, frame_cache_ahead_depth(&log->frames, &run));
    bool goes_on = true;
    while (goes_on && frames.wanted > 0 && frames.sequence != UINT64_MAX) {
        struct block *block = NULL;
        if (!topic_find_block(topic, frames.sequence, &block, &frames.sequence))
            return;
        goes_on = block->pack && decode_ahead_in(block->pack, &frames, may_wait);
        topic_block_release(topic, block);
    }
}

/* The reader has reached the end of the frame with this number. */
static void decode_streams_ahead(const struct packed_read *read, const struct piece *piece, uint32_t number)
{
    /* The reader needs the very next frame at once, so it is too late to ask for that one. */
    const struct frames_ahead frames = {.sequence = piece->block->first_sequence + piece->frame->index,
                                        .skipped = number + 2,
                                        .wanted = FRAME_AHEAD_JOBS,
                                        .are_streams = true};
    decode_ahead(read->topic, (struct frame_run){read->topic, read->offset - piece->end, read->offset}, frames,
                 read->may_wait);
}

void read_packed_records_ahead(struct walrus_topic *topic, const struct block *block, uint64_t start_offset,
                               uint64_t end_offset)
{
    struct cached_part *index = nullptr;
    if (!block->pack || pack_view_index(block->pack, false, &index) < 0)
        return;
    const uint32_t number = frame_of_offset(cached_part_bytes(index), end_offset - 1 - block->first_offset);
    frame_cache_release(block->pack->cache, index);
    const struct frames_ahead frames = {
        .sequence = block->first_sequence, .skipped = number + 1, .wanted = RECORD_FRAMES_AHEAD};
    decode_ahead(topic, (struct frame_run){topic, start_offset, end_offset}, frames, true);
}

/* ---- reading ---- */

/* Returns whether it has read something. */
static bool read_frame(struct packed_read *read, const struct block *block, const struct pack_contents *contents)
{
    const uint32_t number = frame_of_offset(contents, read->offset - block->first_offset);
    struct piece piece = {.block = block, .frame = &contents->frames[number]};
    struct cached_part *part = NULL;
    if (pack_view_stream(block->pack, contents, number, read->may_wait, &part) < 0)
        return false;
    piece.stream = cached_part_bytes(part);
    const uint64_t start = read->offset - block->first_offset - piece.frame->stream_offset;
    if (start >= piece.stream->size || !belongs_to_topic(read->topic, &piece)) {
        frame_cache_release(block->pack->cache, part);
        return false;
    }
    const size_t size = min_u64(piece.stream->size - start, read->left);
    memcpy(read->out, piece.stream->bytes + start, size);
    piece.end = (uint32_t)(start + size);
    *read->position = position_after(&piece);
    read->offset += size;
    read->out += size;
    read->left -= size;
    const bool is_finished = piece.end == piece.stream->size;
    if (is_finished)
        decode_streams_ahead(read, &piece, number);
    frame_cache_release_frame(block->pack->cache, part, is_finished);
    return true;
}

/* Reads from the one frame that has the offset. Returns whether it has read something. */
static bool read_piece(struct packed_read *read)
{
    struct block *block = NULL;
    struct cached_part *index = NULL;
    bool has_read = false;
    if (!topic_find_block_by_offset(read->topic, read->offset, &block))
        return false;
    if (block->pack && pack_view_index(block->pack, read->may_wait, &index) == 0) {
        const struct pack_contents *contents = cached_part_bytes(index);
        has_read = contents->frame_count > 0 && read_frame(read, block, contents);
        frame_cache_release(block->pack->cache, index);
    }
    topic_block_release(read->topic, block);
    return has_read;
}

size_t read_packed_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset, void *buffer,
                          size_t size, bool may_wait)
{
    if (topic->delimiter_bytes == 0 || !catalog_has(&topic->log->catalog, FORMAT_PACKS))
        return 0;
    struct packed_read read = {
        .topic = topic, .position = position, .offset = offset, .out = buffer, .left = size, .may_wait = may_wait};
    while (read.left > 0 && read_piece(&read))
        continue;
    return size - read.left;
}

/* ---- frames that stay compressed ---- */

/* A trim, a repair or a later block can take some of a frame's entries away. Their bytes must not get out. */
static bool is_retained(struct walrus_topic *topic, const struct block *block, const struct walrus_frame *frame)
{
    const uint64_t end = frame->offset + frame->stream_bytes;
    struct block *holder = NULL;
    struct topic_view view;
    topic_view(topic, &view);
    if (frame->offset < view.first_offset || end > view.end_offset ||
        gaps_bytes_between(&topic->gaps, frame->offset, end) > 0 ||
        !topic_find_block_by_offset(topic, end - 1, &holder))
        return false;
    topic_block_release(topic, holder);
    return holder == block;
}

static bool copy_frame(const struct block *block, const struct pack_contents *contents, uint64_t offset,
                       struct walrus_frame *frame, void *buffer, size_t size)
{
    if (contents->frame_count == 0)
        return false;
    const struct pack_place *place = &block->pack->place;
    const struct pack_frame *stored = &contents->frames[frame_of_offset(contents, offset - block->first_offset)];
    frame->sequence = block->first_sequence + stored->index;
    frame->offset = block->first_offset + stored->stream_offset;
    return stored->stored_bytes <= size &&
           io_read_padded(place->file, buffer, stored->stored_bytes, place->segment_offset + stored->position) == 0 &&
           frame_extract_stream(&contents->origin, stored, buffer, frame) &&
           offset - frame->offset < frame->stream_bytes;
}

bool read_packed_frame(struct walrus_topic *topic, uint64_t offset, struct walrus_frame *frame, void *buffer,
                       size_t size)
{
    struct block *block = NULL;
    struct cached_part *index = NULL;
    bool is_copied = false;
    if (topic->delimiter_bytes == 0 || !topic_find_block_by_offset(topic, offset, &block))
        return false;
    if (block->pack && pack_view_index(block->pack, true, &index) == 0) {
        is_copied = copy_frame(block, cached_part_bytes(index), offset, frame, buffer, size) &&
                    is_retained(topic, block, frame);
        frame_cache_release(block->pack->cache, index);
    }
    topic_block_release(topic, block);
    return is_copied;
}

/* ---- logged times ---- */

static size_t read_logged_in(struct walrus_topic *topic, const struct block *block,
                             const struct pack_contents *contents, uint64_t sequence, size_t most, uint64_t *times_ns)
{
    const uint64_t index = sequence - block->first_sequence;
    const size_t after = LOWER_BOUND(i, contents->frame_count, contents->frames[i].index <= index);
    struct frame_decoder *decoder = after > 0 ? frame_cache_take_decoder(block->pack->cache) : nullptr;
    if (!decoder)
        return 0;
    const struct pack_place *place = &block->pack->place;
    const struct pack_frame *frame = &contents->frames[after - 1];
    struct walrus_frame stream = {.offset = block->first_offset + frame->stream_offset};
    size_t count = 0;
    if (io_read_padded(place->file, decoder->stored, frame->stored_bytes, place->segment_offset + frame->position) == 0)
        count = frame_decode_logged(decoder->coder, &contents->origin, frame, decoder->stored, (uint32_t)index, most,
                                    times_ns);
    const bool has_stream = count > 0 && frame_extract_stream(&contents->origin, frame, decoder->stored, &stream);
    frame_cache_give_decoder(block->pack->cache, decoder);
    return has_stream && is_retained(topic, block, &stream) ? count : 0;
}

size_t read_packed_logged(struct walrus_topic *topic, uint64_t sequence, size_t most, uint64_t *times_ns)
{
    struct block *block = nullptr;
    struct cached_part *index = nullptr;
    uint64_t block_end = 0;
    size_t count = 0;
    if (topic->delimiter_bytes == 0 || !topic_find_block(topic, sequence, &block, &block_end))
        return 0;
    if (block->pack && pack_view_index(block->pack, true, &index) == 0) {
        count = read_logged_in(topic, block, cached_part_bytes(index), sequence, min_u64(most, block_end - sequence),
                               times_ns);
        frame_cache_release(block->pack->cache, index);
    }
    topic_block_release(topic, block);
    return count;
}
