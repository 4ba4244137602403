/*
 * read_stream.c - the stream of a topic as bytes: what a file system shows.
 *
 * Records are read in chunks, verified, and their payloads copied out, each followed by the delimiter. An entry larger
 * than a chunk is verified once, in a pass of its own, before its first byte is handed out; then its bytes go straight
 * to the caller. A reader that jumps into a long entry verifies only the pieces that it reads (long_entry.h). Most
 * frames of a pack need none of this (read_packed.h).
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "format/line_run.h"
#include "format/record_run.h"
#include "store/block/block_scan.h"
#include "store/block/pack_view.h"
#include "store/state/log_state.h"
#include "store/read/long_entry.h"
#include "store/read/read.h"
#include "store/read/read_packed.h"
#include "store/read/seek.h"

#define CHUNK_BYTES (256u << 10)
#define HEADER_CHUNK_BYTES 4096u

struct streaming {
    struct walrus_topic *topic;
    struct walrus_position *position; /* at the start of the entry that comes next */
    struct topic_view view;
    struct entry_place at;
    bool cached;     /* only what is in the page cache: WALRUS_E_WOULD_BLOCK where the disk would be waited for */
    uint64_t offset; /* next stream byte to deliver */
    uint8_t *out;
    size_t left;
    uint8_t *chunk;
};

/* Moves to the entry behind the one just finished. */
static void step(struct streaming *streaming, const struct record_header *header, uint64_t entry_end)
{
    streaming->position->sequence++;
    streaming->position->offset = entry_end;
    streaming->at.place += record_total_bytes(header);
}

static int read_bytes(const struct streaming *streaming, void *buffer, size_t size, uint64_t place)
{
    const struct block *block = streaming->at.block;
    uint64_t offset = block->segment_offset + place;
    return streaming->cached ? io_read_cached(block_file(block), buffer, size, offset)
                             : io_read_padded(block_file(block), buffer, size, offset);
}

static enum walrus_code would_block(struct walrus_topic *topic, struct walrus_error *error)
{
    return error_set(error, WALRUS_E_WOULD_BLOCK, 0, "read of '%s': the data is not in the page cache", topic->name);
}

static enum walrus_code failed(const struct streaming *streaming, uint64_t place, int rc, struct walrus_error *error)
{
    if (streaming->cached && rc == -EAGAIN)
        return would_block(streaming->topic, error);
    return read_failed(streaming->topic, streaming->at.block, place, streaming->position->sequence, rc, error);
}

/* Delivers the bytes of [from, to) of the stream that lie in [start, start + size), whose content is at `bytes`. */
static void deliver(struct streaming *streaming, const void *bytes, uint64_t start, uint64_t size)
{
    if (streaming->offset < start || streaming->offset >= start + size || streaming->left == 0)
        return;
    uint64_t skip = streaming->offset - start;
    size_t part = (size_t)min_u64(size - skip, streaming->left);
    memcpy(streaming->out, (const uint8_t *)bytes + skip, part);
    streaming->out += part;
    streaming->left -= part;
    streaming->offset += part;
}

/* For a reader that has jumped into the entry, and may do so again. Its delimiter alone needs a verified entry too. */
static enum walrus_code deliver_from_middle(struct streaming *streaming, const struct record_header *header,
                                            uint64_t skip, struct walrus_error *error)
{
    const struct long_entry entry = {.cache = &streaming->topic->log->frames,
                                     .block = streaming->at.block,
                                     .place = streaming->at.place,
                                     .header = header,
                                     .buffer = streaming->chunk,
                                     .buffer_bytes = CHUNK_BYTES,
                                     .may_wait = !streaming->cached};
    size_t part = skip < header->payload_bytes ? (size_t)min_u64(header->payload_bytes - skip, streaming->left) : 0;
    int rc = long_entry_read(&entry, skip, streaming->out, part);
    if (rc < 0)
        return failed(streaming, entry.place, rc, error);
    if (rc == 0)
        return read_damaged(streaming->topic, streaming->at.block, entry.place, streaming->position->sequence,
                            "its payload has a wrong checksum", error);
    streaming->out += part;
    streaming->left -= part;
    streaming->offset += part;
    return WALRUS_OK;
}

/* An entry that the chunk does not hold whole: verified in a pass of its own, then read into place. */
static enum walrus_code deliver_large(struct streaming *streaming, const struct record_header *header, uint64_t start,
                                      struct walrus_error *error)
{
    struct walrus_topic *topic = streaming->topic;
    struct block *block = streaming->at.block;
    uint64_t sequence = streaming->position->sequence;
    uint64_t place = streaming->at.place;
    uint64_t skip = streaming->offset - start;
    if (streaming->position->hint_verified != sequence + 1) {
        if (skip > 0 && header->payload_bytes >= LONG_ENTRY_BYTES)
            return deliver_from_middle(streaming, header, skip, error);
        if (streaming->cached)
            return would_block(topic, error); /* it is long work, too */
        struct scan_window window = {.bytes = streaming->chunk};
        struct block_scan scan;
        block_scan_init(&scan, block_file(block), block->segment_offset, block->bytes, block->seed, &window);
        int rc = block_scan_payload(&scan, place, header);
        if (rc < 0)
            return read_failed(topic, block, place, sequence, rc, error);
        if (rc == 0)
            return read_damaged(topic, block, place, sequence, "its payload has a wrong checksum", error);
        streaming->position->hint_verified = sequence + 1;
    }
    if (skip >= header->payload_bytes)
        return WALRUS_OK;
    size_t part = (size_t)min_u64(header->payload_bytes - skip, streaming->left);
    uint64_t payload = place + RECORD_HEADER_BYTES + (uint64_t)header->extension_words * 8;
    int rc = streaming->cached
                 ? read_bytes(streaming, streaming->out, part, payload + skip)
                 : io_full_read(block_file(block), streaming->out, part, block->segment_offset + payload + skip);
    if (rc < 0)
        return failed(streaming, place, rc, error);
    streaming->out += part;
    streaming->left -= part;
    streaming->offset += part;
    return WALRUS_OK;
}

/*
 * Delivers from a run, up to the sequence `limit`, and moves the position to the line that comes next. `record` is NULL
 * if the chunk lacks the run's end.
 */
static enum walrus_code deliver_run(struct streaming *streaming, const struct record_header *header,
                                    const uint8_t *record, uint64_t limit, struct walrus_error *error)
{
    const struct block *block = streaming->at.block;
    struct walrus_position *position = streaming->position;
    int rc = record ? 0 : read_bytes(streaming, streaming->chunk, record_total_bytes(header), streaming->at.place);
    if (rc < 0)
        return failed(streaming, streaming->at.place, rc, error);
    const uint8_t *lines = (record ? record : streaming->chunk) + RECORD_HEADER_BYTES;
    if (!line_run_holds(header, lines))
        return read_damaged(streaming->topic, block, streaming->at.place, position->sequence,
                            "its payload has a wrong checksum", error);
    struct record_header run = *header;
    lines = line_run_clip(&run, lines, 0, limit - block->first_sequence);
    const uint64_t start = block->first_offset + run.stream_offset;
    const uint64_t end = start + run.payload_bytes + streaming->topic->delimiter_bytes;
    deliver(streaming, lines, start, run.payload_bytes);
    deliver(streaming, &streaming->topic->delimiter, start + run.payload_bytes, streaming->topic->delimiter_bytes);
    if (streaming->offset >= end) {
        position->sequence = block->first_sequence + record_end_index(&run);
        position->offset = end;
        streaming->at.place += run.more_entries == header->more_entries ? record_total_bytes(header) : 0;
        return WALRUS_OK;
    }
    const uint64_t index = run.index + count_delimiters(lines, streaming->offset - start, '\n');
    (void)line_run_clip(&run, lines, index, index + 1);
    position->sequence = block->first_sequence + index;
    position->offset = block->first_offset + run.stream_offset;
    if (position->offset < streaming->offset)
        position->entry_end = position->offset + run.payload_bytes + streaming->topic->delimiter_bytes;
    return WALRUS_OK;
}

/*
 * The common case made short: entries that the chunk holds whole and the caller has room for, one after the other. Ends
 * before whatever is something else, or damaged, which stream_chunk() sees to. `from` and the result: places in the
 * chunk.
 */
static size_t deliver_whole(struct streaming *streaming, size_t from, size_t size, uint64_t limit)
{
    const struct block *block = streaming->at.block;
    struct walrus_position *position = streaming->position;
    if (position->sequence >= limit)
        return from;
    struct record_run run = {.seed = block->seed,
                             .delimiter_bytes = streaming->topic->delimiter_bytes,
                             .index = position->sequence - block->first_sequence,
                             .stream_offset = streaming->offset - block->first_offset};
    size_t taken = record_run_decode(&run, streaming->chunk + from, size - from, limit - position->sequence,
                                     streaming->topic->delimiter, streaming->out, streaming->left);
    if (taken == 0)
        return from;
    size_t shown = (size_t)(block->first_offset + run.stream_offset - streaming->offset);
    streaming->offset += shown;
    streaming->out += shown;
    streaming->left -= shown;
    streaming->at.place += taken;
    position->sequence = block->first_sequence + run.index;
    position->offset = streaming->offset;
    return from + taken;
}

/* Delivers from one chunk of a block. */
static enum walrus_code stream_chunk(struct streaming *streaming, struct walrus_error *error)
{
    struct walrus_topic *topic = streaming->topic;
    struct block *block = streaming->at.block;
    struct walrus_position *position = streaming->position;
    uint64_t limit = min_u64(streaming->view.end_sequence, streaming->at.block_end);
    uint64_t end = atomic_load(&block->end_place);
    uint64_t wanted = position->hint_verified == position->sequence + 1 ? HEADER_CHUNK_BYTES : CHUNK_BYTES;
    wanted = min_u64(wanted, read_room(&streaming->at, position->offset, min_u64(streaming->left, CHUNK_BYTES)));
    if (streaming->offset - position->offset > wanted)
        wanted = min_u64(wanted, HEADER_CHUNK_BYTES); /* the chunk would end before the offset anyway */
    size_t size = (size_t)min_u64(wanted, end > streaming->at.place ? end - streaming->at.place : 0);
    if (block->pack)
        size = pack_view_clip(block->pack, streaming->at.place, size);
    int rc = read_bytes(streaming, streaming->chunk, size, streaming->at.place);
    if (rc < 0)
        return failed(streaming, streaming->at.place, rc, error);

    size_t at = 0;
    for (;;) {
        at = deliver_whole(streaming, at, size, limit);
        if (position->sequence >= limit || streaming->left == 0)
            return WALRUS_OK;
        struct record_header header;
        const uint8_t *bytes = streaming->chunk + at;
        if (size - at < RECORD_HEADER_BYTES && at > 0)
            return WALRUS_OK; /* the next chunk begins here */
        if (size < RECORD_HEADER_BYTES || !record_header_decode(bytes, block->seed, &header))
            return read_damaged(topic, block, streaming->at.place, position->sequence,
                                "its header has a wrong checksum", error);
        uint64_t total = record_total_bytes(&header);
        if (header.kind != RECORD_ENTRY) {
            streaming->at.place += total;
            at += min_u64(total, size - at);
            continue;
        }
        if (!record_has_entry(&header, position->sequence - block->first_sequence))
            return read_damaged(topic, block, streaming->at.place, position->sequence,
                                "a different entry is in its place", error);
        uint64_t start = block->first_offset + header.stream_offset;
        if (start > streaming->offset)
            return read_damaged(topic, block, streaming->at.place, position->sequence,
                                "the bytes before it are missing", error);
        uint64_t entry_end = start + header.payload_bytes + topic->delimiter_bytes;
        if (total > size - at && at > 0)
            return WALRUS_OK;
        if (header.more_entries > 0) {
            enum walrus_code code = deliver_run(streaming, &header, total <= size ? bytes : nullptr, limit, error);
            if (code != WALRUS_OK || total > size || position->sequence >= limit || streaming->left == 0)
                return code;
            at += total;
            continue;
        }
        if (total > size) {
            enum walrus_code code = deliver_large(streaming, &header, start, error);
            if (code != WALRUS_OK)
                return code;
        } else {
            size_t extension = (size_t)header.extension_words * 8;
            const uint8_t *payload = bytes + RECORD_HEADER_BYTES + extension;
            if (crc32c(0, bytes + RECORD_HEADER_BYTES, extension + header.payload_bytes) != header.payload_crc)
                return read_damaged(topic, block, streaming->at.place, position->sequence,
                                    "its payload has a wrong checksum", error);
            deliver(streaming, payload, start, header.payload_bytes);
        }
        deliver(streaming, &topic->delimiter, start + header.payload_bytes, topic->delimiter_bytes);
        if (streaming->offset < entry_end) {
            position->entry_end = entry_end;
            return WALRUS_OK; /* the caller's buffer is full in the middle of the entry */
        }
        step(streaming, &header, entry_end);
        at += min_u64(total, size - at);
        if (total > size)
            return WALRUS_OK; /* the chunk held only its beginning */
    }
}

static enum walrus_code locate(struct streaming *streaming, const struct walrus_position *position,
                               struct walrus_error *error)
{
    if (!streaming->cached)
        return read_locate(streaming->topic, position, &streaming->at, error);
    return read_locate_known(streaming->topic, position, &streaming->at) ? WALRUS_OK
                                                                         : would_block(streaming->topic, error);
}

/* Whether the position names the entry that holds the offset, and knows its place. */
static bool is_at_start(const struct streaming *streaming)
{
    const struct walrus_position *position = streaming->position;
    if (position->hint_place == 0 || position->hint_sequence != position->sequence)
        return false;
    if (position->sequence < streaming->view.first_sequence || position->sequence >= streaming->view.end_sequence)
        return false;
    if (position->offset > streaming->offset)
        return false;
    /* Only a read of the stream sets hint_offset: whatever else moved the position has it at 0, wherever that stands.
     */
    if (position->hint_offset == streaming->offset)
        return true;
    return !streaming->cached && position->hint_offset != 0 && streaming->offset < position->entry_end;
}

/* Position at the entry that holds the offset: where the last call stopped, or found anew. */
static enum walrus_code find_start(struct streaming *streaming, struct walrus_error *error)
{
    struct walrus_position *position = streaming->position;
    if (position->hint_offset != streaming->offset)
        position->hint_verified = 0; /* a jump may come at any later time */
    if (!is_at_start(streaming)) {
        if (streaming->cached)
            return would_block(streaming->topic, error);
        enum walrus_code code = topic_seek_offset(streaming->topic, streaming->offset, true, position, error);
        if (code != WALRUS_OK)
            return code;
    }
    return locate(streaming, position, error);
}

static enum walrus_code overtaken(struct walrus_topic *topic, uint64_t offset, const struct topic_view *view,
                                  struct walrus_error *error)
{
    return error_set(error, WALRUS_E_RANGE, 0,
                     "read of '%s': offset %" PRIu64 " has been freed; the first retained offset is %" PRIu64,
                     topic->name, offset, view->first_offset);
}

/* False: the offset lies where entries are gone. A read ends before such a place. */
static bool pass_gap(struct streaming *streaming)
{
    const struct gap_list *gaps = &streaming->topic->gaps;
    struct walrus_position *position = streaming->position;
    struct topic_view *view = &streaming->view;
    if (gaps_at_offset(gaps, streaming->offset))
        return streaming->offset >= view->end_offset;
    const struct entry_gap *next = gaps_behind_offset(gaps, streaming->offset);
    if (next && next->first_offset < view->end_offset) {
        view->end_sequence = next->first_sequence;
        view->end_offset = next->first_offset;
    }
    /* The last read ended before one. */
    if (gaps_at(gaps, position->sequence) || gaps_end_at_offset(gaps, streaming->offset))
        *position = (struct walrus_position){0};
    return true;
}

enum walrus_code topic_read_stream(struct walrus_topic *topic, struct walrus_position *position, uint64_t offset,
                                   void *buffer, size_t size, bool cached, size_t *got, struct walrus_error *error)
{
    struct streaming streaming = {
        .topic = topic, .position = position, .cached = cached, .offset = offset, .out = buffer, .left = size};
    const struct walrus_position before = *position;
    topic_view_as(topic, true, &streaming.view);
    if (offset < streaming.view.first_offset)
        return overtaken(topic, offset, &streaming.view, error);
    if (topic->gaps.count > 0 && !pass_gap(&streaming))
        return error_set(error, WALRUS_E_RANGE, 0,
                         "read of '%s': the entry at offset %" PRIu64 " was damaged and is gone", topic->name, offset);
    streaming.left = (size_t)min_u64(size, offset < streaming.view.end_offset ? streaming.view.end_offset - offset : 0);
    if (streaming.left == 0) {
        *got = 0;
        return WALRUS_OK;
    }
    size_t wanted = streaming.left, capacity;
    size_t from_packs = read_packed_stream(topic, position, offset, buffer, wanted, !cached);
    if (from_packs == wanted) {
        *got = wanted;
        return WALRUS_OK;
    }
    streaming.offset += from_packs;
    streaming.out += from_packs;
    streaming.left -= from_packs;
    streaming.chunk = log_take_buffer(topic->log, CHUNK_BYTES, &capacity);
    if (!streaming.chunk) {
        *position = before;
        return error_set(error, WALRUS_E_NO_MEMORY, 0, "read of '%s': out of memory", topic->name);
    }

    enum walrus_code code = find_start(&streaming, error);
    if (code != WALRUS_OK)
        read_leave(topic, &streaming.at); /* its place is no hint */
    while (code == WALRUS_OK && streaming.left > 0) {
        if (position->sequence >= streaming.view.end_sequence) {
            code = error_set(error, WALRUS_E_DAMAGED, 0, "read of '%s': no entry has offset %" PRIu64, topic->name,
                             streaming.offset);
            break;
        }
        if (position->sequence >= streaming.at.block_end) {
            struct walrus_position next = {.sequence = position->sequence};
            code = locate(&streaming, &next, error);
        }
        if (code == WALRUS_OK)
            code = stream_chunk(&streaming, error);
        read_note_progress(&streaming.at, &streaming.view, position->sequence);
    }
    log_give_buffer(topic->log, streaming.chunk);

    if (code != WALRUS_E_WOULD_BLOCK && streaming.left < wanted)
        code = WALRUS_OK; /* the next call begins with the failure */
    if (code != WALRUS_OK) {
        *position = before;
    } else {
        *got = wanted - streaming.left;
        position->hint_block = streaming.at.block ? streaming.at.block->index : 0;
        position->hint_place = streaming.at.block ? streaming.at.place : 0;
        position->hint_sequence = position->sequence;
        position->hint_offset = streaming.offset;
    }
    read_leave(topic, &streaming.at);
    if (code != WALRUS_OK && code != WALRUS_E_WOULD_BLOCK) {
        /* What was retained a moment ago may be gone by now: then it is not damaged. */
        topic_view_as(topic, true, &streaming.view);
        if (offset < streaming.view.first_offset)
            return overtaken(topic, offset, &streaming.view, error);
    }
    return code;
}
