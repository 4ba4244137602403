#include "store/read/read.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/error.h"
#include "format/line_run.h"
#include "store/block/block_scan.h"
#include "store/block/pack_view.h"
#include "store/read/read_packed.h"
#include "store/state/log_state.h"
#include "store/files/sabotage.h"
#include "store/topic/eras.h"

#define CHUNK_MIN 4096u
#define CHUNK_MAX ((uint64_t)4 << 20)
/* Of one submission. More bytes would leave the processor's cache between being copied there and being parsed. */
#define EXTENTS_MAX 16
#define EXTENTS_BYTES_MAX ((uint64_t)512 << 10)

enum read_style : uint8_t { READ_SINGLE_ENTRIES, READ_WITH_PRODUCERS, READ_JOINED_LINES };

/* One read_entries() call. */
struct reading {
    struct walrus_topic *topic;
    const struct walrus_read_limits *limits;
    struct walrus_entries *entries;
    struct topic_view view;
    struct entry_place at;
    uint64_t sequence; /* of the next entry */
    uint64_t offset;
    size_t metadata_bytes;
    enum read_style style;
    bool full; /* the limits allow no more */
};

static uint64_t entries_so_far(const struct reading *reading)
{
    return reading->entries->count > 0 ? reading->sequence - reading->entries->items[0].sequence : 0;
}

static uint64_t entries_left(const struct reading *reading)
{
    return read_limits_entries(reading->limits) - entries_so_far(reading);
}

/* The bytes that count for max_bytes. */
static uint64_t bytes_so_far(const struct reading *reading)
{
    const uint32_t uncounted_bytes = reading->limits->count_delimiters ? 0 : reading->topic->delimiter_bytes;
    const struct walrus_entries *entries = reading->entries;
    return entries->count > 0 ? reading->offset - entries->items[0].offset - entries_so_far(reading) * uncounted_bytes : 0;
}

/* Whether the limits allow `count` more entries, whose payloads have `bytes` in all. */
static bool has_room(const struct reading *reading, uint64_t count, uint64_t bytes)
{
    const uint64_t counted_bytes = reading->limits->count_delimiters ? count * reading->topic->delimiter_bytes : 0;
    return count <= entries_left(reading) && bytes_so_far(reading) + bytes + counted_bytes <= reading->limits->max_bytes;
}

uint64_t read_room(const struct entry_place *at, uint64_t offset, uint64_t stream_bytes)
{
    const struct block *block = at->block;
    uint64_t room = at->place - block->first_place, held = offset - block->first_offset;
    if (room < CHUNK_MIN || offset < block->first_offset + CHUNK_MIN)
        return stream_bytes + stream_bytes / 16 + CHUNK_MIN;
    return stream_bytes * room / held + CHUNK_MIN;
}

/* The same for a number of entries. */
static uint64_t room_of_entries(const struct reading *reading, uint64_t count)
{
    const struct block *block = reading->at.block;
    uint64_t room = reading->at.place - block->first_place, held = reading->sequence - block->first_sequence;
    return room < CHUNK_MIN || held == 0 ? CHUNK_MAX : count * room / held + CHUNK_MIN;
}

/* How much the limits let this call take from the disk now. */
static uint64_t wanted_bytes(const struct reading *reading)
{
    const struct walrus_read_limits *limits = reading->limits;
    const struct walrus_entries *entries = reading->entries;
    uint64_t used = entries->count > 0 ? reading->offset - entries->items[0].offset : 0;
    uint64_t wanted = limits->max_bytes > used ? limits->max_bytes - used : 0;
    wanted = min_u64(read_room(&reading->at, reading->offset, min_u64(wanted, CHUNK_MAX)), CHUNK_MAX);
    return entries_left(reading) > 0 ? min_u64(wanted, room_of_entries(reading, entries_left(reading))) : wanted;
}

static uint64_t left_in_block(const struct entry_place *at)
{
    uint64_t end = atomic_load(&at->block->end_place);
    return end > at->place ? end - at->place : 0;
}

static void take_metadata(struct reading *reading, uint8_t *record, size_t extension)
{
    bool is_metadata = (record[RECORD_AT_FLAGS] & RECORD_HAS_METADATA) != 0;
    uint8_t *payload = record + RECORD_HEADER_BYTES + extension;
    size_t length = metadata_unpack(payload, is_metadata ? extension : 0);
    if (length >= METADATA_PRODUCER_BYTES && reading->style != READ_WITH_PRODUCERS)
        length = metadata_hide_producer(payload);
    reading->metadata_bytes += length;
    reading->full = reading->metadata_bytes > read_limits_metadata(reading->limits);
}

static inline uint32_t sum_payload(const uint8_t *payload, size_t length)
{
#ifdef CHECKSUM_HAS_SHORT
    if (checksum_is_short(length))
        return ~checksum_short(~0u, NULL, payload, length);
#endif
    return crc32c(0, payload, length);
}

/*
 * The common case made short: sound entries without metadata, after the first, up to the sequence `limit`. Returns the
 * bytes of their records. parse_chunk() sees to whatever ends this. All is in locals, as in record_run.c.
 */
__attribute__((noinline)) static size_t take_plain_entries(struct reading *reading, size_t buffer_offset, size_t size, uint64_t limit)
{
    struct walrus_entries *entries = reading->entries;
    const struct block *block = reading->at.block;
    const uint32_t seed = block->seed, delimiter_bytes = reading->topic->delimiter_bytes;
    const uint32_t counted_bytes = reading->limits->count_delimiters ? delimiter_bytes : 0;
    const uint64_t most = min_u64(entries_left(reading), entries->items_capacity - entries->count);
    const uint64_t first_sequence = block->first_sequence, first_offset = block->first_offset;
    const uint64_t end = min_u64(limit, reading->sequence + most);
    uint64_t room = reading->limits->max_bytes - min_u64(bytes_so_far(reading), reading->limits->max_bytes);
    uint64_t sequence = reading->sequence, offset = reading->offset;
    struct walrus_entry *item = entries->items + entries->count;
    uint8_t *const bytes = entries->buffer + buffer_offset;
    struct record_header header;
    size_t at = 0;
    while (sequence < end && room > 0 && size - at >= RECORD_HEADER_BYTES && record_header_is_plain_entry(bytes + at) &&
           record_header_decode(bytes + at, seed, &header)) {
        const size_t length = header.payload_bytes, payload_at = at + RECORD_HEADER_BYTES;
        if (first_sequence + header.index != sequence || first_offset + header.stream_offset != offset ||
            length + counted_bytes > room || record_bytes(length) > size - at ||
            sum_payload(bytes + payload_at, length) != header.payload_crc)
            break;
        store_le16(bytes + payload_at - METADATA_LENGTH_BYTES, 0);
        *item++ = (struct walrus_entry){.data = (const void *)(buffer_offset + payload_at),
                                        .length = length,
                                        .sequence = sequence++,
                                        .offset = offset,
                                        .time_ns = header.time_ns};
        offset += length + delimiter_bytes;
        room -= length + counted_bytes;
        at += record_bytes(length);
    }
    entries->count = (size_t)(item - entries->items);
    reading->sequence = sequence;
    reading->offset = offset;
    reading->at.place += at;
    return at;
}

/* A short line is copied with this many bytes, because a copy of constant size needs no call and no branch. */
constexpr size_t SHORT_LINE_BYTES = 32;

/*
 * Takes the lines of a run that holds, as far as the limits allow, up to the sequence `limit`. Each needs the length of
 * its metadata before it, so they are copied to the end of the buffer, which may move. False without memory.
 */
static bool take_run(struct reading *reading, size_t payload_at, struct record_header run, uint64_t limit)
{
    struct walrus_entries *entries = reading->entries;
    const struct block *block = reading->at.block;
    const size_t most_bytes = run.payload_bytes + record_entry_count(&run) * METADATA_LENGTH_BYTES;
    const size_t count = min_u64(limit - reading->sequence, entries_left(reading));
    const uint64_t index = reading->sequence - block->first_sequence;
    if (!entries_reserve(entries, SHORT_LINE_BYTES + most_bytes + SHORT_LINE_BYTES) ||
        !ARRAY_RESERVE(&entries->items, &entries->items_capacity, entries->count + min_u64(count, run.more_entries + 1u)))
        return false;
    uint8_t *const buffer = entries->buffer;
    const char *line = (const char *)line_run_clip(&run, buffer + payload_at, index, index + count);
    struct splitter splitter = splitter_of(line, run.payload_bytes, '\n');
    const uint32_t delimiter_bytes = reading->topic->delimiter_bytes;
    const uint32_t counted_bytes = reading->limits->count_delimiters ? delimiter_bytes : 0;
    const uint64_t max_bytes = reading->limits->max_bytes, end = reading->sequence + record_entry_count(&run);
    uint64_t sequence = reading->sequence, offset = block->first_offset + run.stream_offset;
    struct walrus_entry *const items = entries->items, *item = items + entries->count;
    uint64_t used = bytes_so_far(reading);
    size_t to = entries->buffer_used + SHORT_LINE_BYTES;
    while (sequence < end) {
        const size_t length = (size_t)((sequence + 1 < end ? splitter_next(&splitter) : splitter.end) - line);
        used += length + counted_bytes;
        if (used > max_bytes && item > items)
            break;
        store_le16(buffer + to, 0);
        to += METADATA_LENGTH_BYTES;
        if (length <= SHORT_LINE_BYTES)
            memcpy(buffer + to, line, SHORT_LINE_BYTES);
        else
            memcpy(buffer + to, line, length);
        *item++ = (struct walrus_entry){
            .data = (const void *)to, .length = length, .sequence = sequence++, .offset = offset, .time_ns = run.time_ns};
        to += length;
        offset += length + 1;
        line += length + 1;
    }
    entries->buffer_used = to;
    entries->count = (size_t)(item - items);
    reading->sequence = sequence;
    reading->offset = offset;
    reading->full = sequence < end || entries_left(reading) == 0;
    return true;
}

/* A run that is wanted whole becomes one item, and stays where it was read. Others go line by line. */
static bool take_or_join_run(struct reading *reading, size_t payload_at, const struct record_header *run, uint64_t limit)
{
    const struct block *block = reading->at.block;
    const uint64_t count = record_entry_count(run), offset = block->first_offset + run->stream_offset;
    if (reading->style != READ_JOINED_LINES || block->first_sequence + run->index != reading->sequence ||
        count > limit - reading->sequence || !has_room(reading, count, run->payload_bytes - run->more_entries))
        return take_run(reading, payload_at, *run, limit);
    store_le16(reading->entries->buffer + payload_at - METADATA_LENGTH_BYTES, 0);
    if (!entries_add(reading->entries, payload_at, run->payload_bytes, reading->sequence, offset, run->time_ns))
        return false;
    reading->sequence += count;
    reading->offset = offset + run->payload_bytes + 1;
    return true;
}

/*
 * Gives the last line of a joined item an item of its own. The other lines move into their record's header, which is
 * decoded, to make room for the length of its metadata. False without memory.
 */
static bool split_last_line(struct reading *reading)
{
    struct walrus_entries *entries = reading->entries;
    if (entries->count == 0 || entries->items[entries->count - 1].sequence + 1 == reading->sequence)
        return true;
    const struct walrus_entry run = entries->items[entries->count - 1];
    const size_t at = (size_t)run.data;
    uint8_t *text = entries->buffer + at;
    const size_t start = (size_t)((uint8_t *)memrchr(text, '\n', run.length) + 1 - text);
    if (!entries_add(entries, at + start, run.length - start, reading->sequence - 1, run.offset + start, run.time_ns))
        return false;
    memmove(text - 1 - METADATA_LENGTH_BYTES, text - METADATA_LENGTH_BYTES, METADATA_LENGTH_BYTES + start - 1);
    store_le16(text + start - METADATA_LENGTH_BYTES, 0);
    entries->items[entries->count - 2].data = (const void *)(at - 1);
    entries->items[entries->count - 2].length = start - 1;
    return true;
}

static enum walrus_code out_of_memory(const struct reading *reading, struct walrus_error *error)
{
    return error_set(error, WALRUS_E_NO_MEMORY, 0, "read of '%s': out of memory", reading->topic->name);
}

/*
 * Takes the records out of `size` bytes at buffer_offset. Moves reading->at.place behind what it took. *need is set to
 * the bytes of a record that does not fit the chunk. Damage is a result only when there was no entry before it.
 */
static enum walrus_code parse_chunk(struct reading *reading, size_t buffer_offset, size_t size, uint64_t *need,
                                    struct walrus_error *error)
{
    struct walrus_topic *topic = reading->topic;
    struct walrus_entries *entries = reading->entries;
    struct block *block = reading->at.block;
    uint64_t limit = min_u64(reading->view.end_sequence, reading->at.block_end);
    const char *damage = reading->at.misplaced ? "a different entry is in its place" : NULL;
    size_t at = 0;
    *need = 0;
    while (!damage && reading->sequence < limit && !reading->full) {
        struct record_header header;
        uint8_t *bytes = entries->buffer + buffer_offset + at;
        if (at + RECORD_HEADER_BYTES > size) {
            *need = RECORD_HEADER_BYTES;
            break;
        }
        if (!record_header_decode(bytes, block->seed, &header)) {
            damage = "its header has a wrong checksum";
            break;
        }
        uint64_t total = record_total_bytes(&header);
        if (header.kind != RECORD_ENTRY) {
            at += min_u64(total, size - at);
            reading->at.place += total;
            continue;
        }
        if (!record_has_entry(&header, reading->sequence - block->first_sequence)) {
            damage = "a different entry is in its place";
            break;
        }
        const bool is_run = header.more_entries > 0;
        if (entries->count > 0 && !has_room(reading, 1, is_run ? 0 : header.payload_bytes)) {
            reading->full = true;
            break;
        }
        if (total > size - at) {
            *need = total;
            break;
        }
        if (is_run) {
            if (!line_run_holds(&header, bytes + RECORD_HEADER_BYTES)) {
                damage = "its payload has a wrong checksum";
            } else if (!take_or_join_run(reading, buffer_offset + at + RECORD_HEADER_BYTES, &header, limit)) {
                return out_of_memory(reading, error);
            } else if (reading->sequence == block->first_sequence + record_end_index(&header)) {
                reading->at.place += total;
                at += total;
            }
            continue;
        }
        size_t extension = record_extension_bytes(&header);
        if (!SABOTAGED(payloads_unchecked) &&
            crc32c(0, bytes + RECORD_HEADER_BYTES, extension + header.payload_bytes) != header.payload_crc) {
            damage = "its payload has a wrong checksum";
            break;
        }
        if (extension > 0 && !split_last_line(reading))
            return out_of_memory(reading, error);
        /* The header is decoded, so its last bytes are free for the length of the metadata. */
        if (__builtin_expect(extension == 0, true))
            store_le16(bytes + RECORD_HEADER_BYTES - METADATA_LENGTH_BYTES, 0);
        else
            take_metadata(reading, bytes, extension);
        reading->offset = block->first_offset + header.stream_offset;
        if (!entries_add(entries, buffer_offset + at + RECORD_HEADER_BYTES + extension, header.payload_bytes,
                         reading->sequence, reading->offset, header.time_ns))
            return out_of_memory(reading, error);
        reading->sequence++;
        reading->offset += header.payload_bytes + topic->delimiter_bytes;
        reading->at.place += total;
        at += total;
        if (extension == 0)
            at += take_plain_entries(reading, buffer_offset + at, size - at, limit);
    }
    if (damage && entries->count == 0)
        return read_damaged(topic, block, reading->at.place, reading->sequence, damage, error);
    if (damage)
        reading->full = true; /* what is good first; the next call meets the damage */
    return WALRUS_OK;
}

/* Bytes of one block, as a part of a submission. */
struct extent {
    struct entry_place at; /* holds the block, but for the first one, which is that of the reading */
    size_t size;
};

/* What the limits want, from where the reading stands and from the blocks that follow. At least one extent. */
static size_t plan_extents(const struct reading *reading, struct extent *extents)
{
    uint64_t wanted = wanted_bytes(reading), planned = 0;
    struct entry_place at = reading->at;
    size_t count = 0;
    for (;;) {
        uint64_t left = left_in_block(&at);
        extents[count++] = (struct extent){at, (size_t)min_u64(wanted, left)};
        planned += left;
        /* A submission cannot read a pack. */
        if (at.block->pack || wanted <= left || planned >= EXTENTS_BYTES_MAX || count == EXTENTS_MAX ||
            at.block_end >= reading->view.end_sequence)
            return count;
        wanted -= left;
        struct entry_place next = {0};
        if (!topic_find_block(reading->topic, at.block_end, &next.block, &next.block_end))
            return count;
        if (next.block->pack || next.block->first_sequence != at.block_end) {
            read_leave(reading->topic, &next);
            return count;
        }
        next.place = next.block->first_place;
        at = next;
    }
}

/* Reads the extents as one submission, and parses as far as they go. If the disk fails, nothing has happened. */
static enum walrus_code read_extents(struct reading *reading, struct extent *extents, size_t count,
                                     struct walrus_error *error)
{
    struct walrus_entries *entries = reading->entries;
    struct io *io = reading->topic->log->io;
    struct io_request requests[EXTENTS_MAX];
    struct iovec iov[EXTENTS_MAX];
    size_t buffer_offset = entries->buffer_used, size = 0;
    for (size_t i = 0; i < count; i++)
        size += extents[i].size;
    if (!entries_reserve(entries, size))
        return out_of_memory(reading, error);
    for (size_t i = 0, at = buffer_offset; i < count; at += extents[i++].size) {
        const struct entry_place *place = &extents[i].at;
        iov[i] = (struct iovec){.iov_base = entries->buffer + at, .iov_len = extents[i].size};
        requests[i] = (struct io_request){.direction = IO_READ,
                                          .file = place->block->segment->file,
                                          .iov = &iov[i],
                                          .iov_count = 1,
                                          .offset = place->block->segment_offset + place->place};
    }
    if (io_full_submit(io, requests, count) < 0)
        return WALRUS_OK;
    enum walrus_code code = WALRUS_OK;
    size_t entries_before = entries->count, used_before = buffer_offset;
    uint64_t need = 0;
    entries->buffer_used += size;
    for (size_t i = 0; code == WALRUS_OK && i < count; buffer_offset += extents[i++].size) {
        if (i > 0) {
            if (reading->full || reading->sequence != extents[i].at.block->first_sequence)
                break;
            read_leave(reading->topic, &reading->at);
            reading->at = extents[i].at;
            extents[i].at.block = NULL;
        }
        code = parse_chunk(reading, buffer_offset, extents[i].size, &need, error);
    }
    if (entries->count == entries_before)
        entries->buffer_used = used_before;
    return code;
}

/* Reads and parses one chunk of one block; a larger one if the next record does not fit. */
static enum walrus_code read_chunk(struct reading *reading, struct walrus_error *error)
{
    uint64_t at_least = 0;
    size_t count_before = reading->entries->count;
    for (;;) {
        struct block *block = reading->at.block;
        uint64_t place = reading->at.place;
        size_t wanted = (size_t)wanted_bytes(reading);
        if (block->pack)
            wanted = pack_view_clip(block->pack, place, wanted);
        size_t size = (size_t)min_u64(max_u64(wanted, at_least), left_in_block(&reading->at));
        size_t buffer_offset = reading->entries->buffer_used;
        bool fits = size >= RECORD_HEADER_BYTES && size >= at_least;
        int rc = fits && at_least > CHUNK_MAX ? block_scan_may_be_whole(block, place, at_least) : fits;
        if (rc < 0)
            return read_failed(reading->topic, block, place, reading->sequence, rc, error);
        if (rc == 0) {
            reading->full = reading->entries->count > 0;
            return reading->full
                       ? WALRUS_OK
                       : read_damaged(reading->topic, block, place, reading->sequence, "its block is too short", error);
        }
        if (!entries_reserve(reading->entries, size))
            return out_of_memory(reading, error);
        rc = io_read_padded(block_file(block), reading->entries->buffer + buffer_offset, size,
                            block->segment_offset + place);
        if (rc < 0)
            return read_failed(reading->topic, block, place, reading->sequence, rc, error);
        reading->entries->buffer_used += size;
        enum walrus_code code = parse_chunk(reading, buffer_offset, size, &at_least, error);
        if (code != WALRUS_OK)
            return code;
        if (reading->entries->count == count_before)
            reading->entries->buffer_used = buffer_offset;
        /* Progress, or an end: the caller goes on. Else the record alone is larger than the chunk. */
        if (reading->at.place > place || at_least == 0)
            return WALRUS_OK;
    }
}

/* Reads and parses what one go at the disk brings. */
static enum walrus_code read_more(struct reading *reading, struct walrus_error *error)
{
    struct extent extents[EXTENTS_MAX];
    uint64_t sequence_before = reading->sequence;
    enum walrus_code code = WALRUS_OK;
    size_t count = plan_extents(reading, extents);
    if (count > 1)
        code = read_extents(reading, extents, count, error);
    for (size_t i = 1; i < count; i++)
        read_leave(reading->topic, &extents[i].at);
    if (code != WALRUS_OK || reading->full || reading->sequence > sequence_before)
        return code;
    return read_chunk(reading, error);
}

/* Entries that are gone: a read begins behind them, or ends before them. */
static bool pass_gap(const struct walrus_topic *topic, struct topic_view *view, struct walrus_position *position)
{
    if (topic->gaps.count == 0)
        return false;
    struct walrus_position behind = {.sequence = position->sequence, .offset = position->offset};
    bool passed = gaps_at(&topic->gaps, position->sequence) != NULL;
    if (passed) {
        /* Also where only a mark is gone: the hints lead to what is broken. */
        (void)gaps_pass(&topic->gaps, &behind.sequence, &behind.offset);
        *position = behind;
    }
    const struct entry_gap *next = gaps_behind(&topic->gaps, position->sequence);
    if (next && next->first_sequence < view->end_sequence) {
        view->end_sequence = next->first_sequence;
        view->end_offset = next->first_offset;
    }
    return passed;
}

static enum walrus_code read_entries(struct walrus_topic *topic, struct walrus_position *position,
                                     const struct walrus_read_limits *limits, enum read_style style,
                                     struct walrus_entries *entries, struct walrus_error *error)
{
    struct reading reading = {.topic = topic,
                              .style = style,
                              .limits = limits,
                              .entries = entries,
                              .sequence = position->sequence,
                              .offset = position->offset};
    topic_view(topic, &reading.view);
    if (pass_gap(topic, &reading.view, position)) {
        reading.sequence = position->sequence;
        reading.offset = position->offset;
    }
    if (position->sequence < reading.view.first_sequence || position->sequence > reading.view.end_sequence)
        return read_out_of_range(topic, position->sequence, &reading.view, error);
    entries_reset(entries);
    if (position->sequence == reading.view.end_sequence)
        return WALRUS_OK;
    enum walrus_code code = read_locate(topic, position, &reading.at, error);
    while (code == WALRUS_OK && !reading.full && reading.sequence < reading.view.end_sequence) {
        if (reading.sequence >= reading.at.block_end) {
            struct walrus_position next = {.sequence = reading.sequence};
            code = read_locate(topic, &next, &reading.at, error);
        }
        if (code == WALRUS_OK)
            code = read_more(&reading, error);
        read_note_progress(&reading.at, &reading.view, reading.sequence);
    }
    if (!split_last_line(&reading)) {
        entries_reset(entries);
        code = out_of_memory(&reading, error);
    }
    if (code == WALRUS_OK || entries->count > 0) {
        /* What was read before the failure is good; the next call begins with the failure. */
        code = WALRUS_OK;
        entries_settle(entries);
        eras_show(topic, entries);
        *position = (struct walrus_position){.sequence = reading.sequence, .offset = reading.offset};
        if (reading.at.block) {
            position->hint_block = reading.at.block->index;
            position->hint_place = reading.at.place;
            position->hint_sequence = reading.sequence;
        }
    }
    if (style == READ_JOINED_LINES && entries->count > 0 && reading.at.block && reading.offset > reading.at.block->first_offset)
        read_packed_records_ahead(topic, reading.at.block, entries->items[0].offset, reading.offset);
    read_leave(topic, &reading.at);
    return code;
}

enum walrus_code topic_read_entries(struct walrus_topic *topic, struct walrus_position *position,
                                    const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                    struct walrus_error *error)
{
    return read_entries(topic, position, limits, READ_SINGLE_ENTRIES, entries, error);
}

enum walrus_code topic_read_lines(struct walrus_topic *topic, struct walrus_position *position,
                                  const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                  struct walrus_error *error)
{
    return read_entries(topic, position, limits, READ_JOINED_LINES, entries, error);
}

enum walrus_code topic_read_with_producers(struct walrus_topic *topic, struct walrus_position *position,
                                           const struct walrus_read_limits *limits, struct walrus_entries *entries,
                                           struct walrus_error *error)
{
    return read_entries(topic, position, limits, READ_WITH_PRODUCERS, entries, error);
}
