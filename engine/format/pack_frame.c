#include "format/pack_frame.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus_compress.h>
#include <walrus/walrus_lines.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "format/pack_sections.h"

/* zstd is not built with MemorySanitizer, which therefore does not see what zstd writes. */
#ifdef __has_feature
#if __has_feature(memory_sanitizer)
#include <sanitizer/msan_interface.h>
#define NOTE_WRITTEN(bytes, size) __msan_unpoison((bytes), (size))
#endif
#endif
#ifndef NOTE_WRITTEN
#define NOTE_WRITTEN(bytes, size) ((void)0)
#endif

/* The first stored byte. */
enum { METHOD_BYTES = 1, METHOD_RECORDS = 2 };

/* The head of a frame of records. */
enum {
    AT_METHOD = 0,
    AT_RECORD_COUNT = 4,
    AT_TIMES_BYTES = 8,
    AT_STREAM_CRC = 12,
    AT_INDEX = 16,
    AT_STREAM_OFFSET = 20,
    AT_TIME_NS = 24,
    AT_SIZES = 32, /* 4 bytes for each section */
    AT_STORED_SIZES = AT_SIZES + 4 * SECTION_COUNT,
    HEAD_BYTES = AT_STORED_SIZES + 4 * SECTION_COUNT,
};

_Static_assert(FRAME_PLAIN_MAX + HEAD_BYTES <= FRAME_STORED_MAX, "sections that do not shrink still fit");
_Static_assert(FRAME_PLAIN_MAX < SECTIONS_PLAIN_MAX + 1, "any frame can be taken apart");
_Static_assert(FRAME_STORED_MAX <= WALRUS_FRAME_BYTES_MAX, "callers have room for any frame");
_Static_assert(SECTION_STREAM == 0, "the stream follows the head");

struct frame_coder {
    ZSTD_CCtx *compressor;
    void *scratch; /* for sections_split() */
    ZSTD_DCtx *decompressor;
    uint8_t *sections; /* FRAME_PLAIN_MAX bytes, for all three */
};

struct frame_coder *frame_coder_create(void)
{
    return calloc(1, sizeof(struct frame_coder));
}

void frame_coder_destroy(struct frame_coder *coder)
{
    if (!coder)
        return;
    ZSTD_freeCCtx(coder->compressor);
    free(coder->scratch);
    ZSTD_freeDCtx(coder->decompressor);
    free(coder->sections);
    free(coder);
}

/* The salt and the place keep a frame from passing for another one. */
static uint32_t stored_crc(const struct frame_origin *origin, const struct pack_frame *frame, const uint8_t *stored)
{
    return crc32c(crc32c_4(origin->seed, frame->place), stored, frame->stored_bytes);
}

static struct record_origin origin_of_records(const struct frame_origin *origin)
{
    struct record_origin records = {origin->seed, NO_DELIMITER, origin->first_sequence, origin->stores_steps};
    if (origin->framing == WALRUS_FRAMING_LINE)
        records.delimiter = '\n';
    else if (origin->framing == WALRUS_FRAMING_NUL)
        records.delimiter = '\0';
    return records;
}

/* Encoding */

static bool prepare_to_encode(struct frame_coder *coder)
{
    if (!coder->compressor)
        coder->compressor = ZSTD_createCCtx();
    if (!coder->scratch)
        coder->scratch = malloc(sections_scratch_bytes());
    return coder->compressor && coder->scratch;
}

/* Writes at most `size` bytes: data that does not shrink is copied. Returns their number, or -ENOMEM. */
static int store_section(struct frame_coder *coder, const uint8_t *data, uint32_t size, int level, uint8_t *to)
{
    if (size == 0)
        return 0;
    size_t result = ZSTD_compressCCtx(coder->compressor, to, size - 1, data, size, level);
    if (!ZSTD_isError(result)) {
        NOTE_WRITTEN(to, result);
        return (int)result;
    }
    if (ZSTD_getErrorCode(result) == ZSTD_error_memory_allocation)
        return -ENOMEM;
    memcpy(to, data, size);
    return (int)size;
}

/* These two return the number of stored bytes, or -ENOMEM. */
static int store_bytes(struct frame_coder *coder, const uint8_t *plain, uint32_t size, int level, uint8_t *stored)
{
    stored[AT_METHOD] = METHOD_BYTES;
    int result = store_section(coder, plain, size, level, stored + 1);
    return result < 0 ? result : result + 1;
}

static int store_records(struct frame_coder *coder, const struct frame_sections *sections, int level, uint8_t *stored)
{
    store_le32(stored + AT_METHOD, METHOD_RECORDS);
    store_le32(stored + AT_RECORD_COUNT, sections->record_count);
    store_le32(stored + AT_TIMES_BYTES, sections->times_bytes);
    store_le32(stored + AT_STREAM_CRC, crc32c(0, sections->data[SECTION_STREAM], sections->bytes[SECTION_STREAM]));
    store_le32(stored + AT_INDEX, sections->index);
    store_le32(stored + AT_STREAM_OFFSET, sections->stream_offset);
    store_le64(stored + AT_TIME_NS, sections->time_ns);
    int end = HEAD_BYTES;
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        int result = store_section(coder, sections->data[i], sections->bytes[i], level, stored + end);
        if (result < 0)
            return result;
        store_le32(stored + AT_SIZES + 4 * i, sections->bytes[i]);
        store_le32(stored + AT_STORED_SIZES + 4 * i, (uint32_t)result);
        end += result;
    }
    return end;
}

int frame_encode(struct frame_coder *coder, const struct frame_origin *origin, struct pack_frame *frame,
                 const uint8_t *plain, int level, uint8_t stored[FRAME_STORED_MAX])
{
    if (!prepare_to_encode(coder))
        return -ENOMEM;
    const struct record_origin records = origin_of_records(origin);
    struct frame_sections sections;
    int result = 0;
    if (sections_split(&records, plain, frame->plain_bytes, coder->scratch, &sections))
        result = store_records(coder, &sections, level, stored);
    else
        result = store_bytes(coder, plain, frame->plain_bytes, level, stored);
    if (result < 0)
        return result;
    frame->stored_bytes = (uint32_t)result;
    frame->stored_crc = stored_crc(origin, frame, stored);
    frame->plain_crc = crc32c(0, plain, frame->plain_bytes);
    return 0;
}

/* Decoding */

static bool prepare_to_decode(struct frame_coder *coder)
{
    if (!coder->decompressor)
        coder->decompressor = ZSTD_createDCtx();
    if (!coder->sections)
        coder->sections = malloc(FRAME_PLAIN_MAX);
    return coder->decompressor && coder->sections;
}

/*
 * Fills exactly `size` bytes. In a single call, zstd uses `to` as its window and allocates nothing, whatever window the
 * input asks for. Its decoders for formats before 1.0 do allocate, so only one frame of today's format gets that far.
 */
static bool load_section(struct frame_coder *coder, const uint8_t *stored, size_t stored_bytes, uint8_t *to,
                         size_t size)
{
    if (stored_bytes == size) {
        memcpy(to, stored, size);
        return true;
    }
    if (stored_bytes >= size || stored_bytes < sizeof(uint32_t) || load_le32(stored) != ZSTD_MAGICNUMBER ||
        ZSTD_findFrameCompressedSize(stored, stored_bytes) != stored_bytes ||
        ZSTD_decompressDCtx(coder->decompressor, to, size, stored, stored_bytes) != size)
        return false;
    NOTE_WRITTEN(to, size);
    return true;
}

static bool load_records(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                         const uint8_t *stored, uint8_t *plain)
{
    if (frame->stored_bytes < HEAD_BYTES)
        return false;
    struct frame_sections sections = {.record_count = load_le32(stored + AT_RECORD_COUNT),
                                      .times_bytes = load_le32(stored + AT_TIMES_BYTES),
                                      .index = load_le32(stored + AT_INDEX),
                                      .stream_offset = load_le32(stored + AT_STREAM_OFFSET),
                                      .time_ns = load_le64(stored + AT_TIME_NS)};
    size_t taken = HEAD_BYTES;
    size_t filled = 0;
    for (size_t i = 0; i < SECTION_COUNT; i++) {
        uint32_t size = load_le32(stored + AT_SIZES + 4 * i);
        uint32_t stored_bytes = load_le32(stored + AT_STORED_SIZES + 4 * i);
        if (size > frame->plain_bytes - filled || stored_bytes > frame->stored_bytes - taken ||
            !load_section(coder, stored + taken, stored_bytes, coder->sections + filled, size))
            return false;
        sections.data[i] = coder->sections + filled;
        sections.bytes[i] = size;
        taken += stored_bytes;
        filled += size;
    }
    const struct record_origin records = origin_of_records(origin);
    return taken == frame->stored_bytes &&
           crc32c(0, sections.data[SECTION_STREAM], sections.bytes[SECTION_STREAM]) ==
               load_le32(stored + AT_STREAM_CRC) &&
           sections_join(&records, &sections, plain, frame->plain_bytes);
}

static bool load_frame(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                       const uint8_t *stored, uint8_t *plain)
{
    bool is_loaded = false;
    if (stored[AT_METHOD] == METHOD_BYTES)
        is_loaded = load_section(coder, stored + 1, frame->stored_bytes - 1, plain, frame->plain_bytes);
    else if (stored[AT_METHOD] == METHOD_RECORDS)
        is_loaded = load_records(coder, origin, frame, stored, plain);
    return is_loaded && crc32c(0, plain, frame->plain_bytes) == frame->plain_crc;
}

int frame_decode(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                 uint8_t *stored, uint8_t *plain, size_t *wrong_byte)
{
    if (frame->plain_bytes == 0 || frame->plain_bytes > FRAME_PLAIN_MAX || frame->stored_bytes == 0 ||
        frame->stored_bytes > FRAME_STORED_MAX)
        return FRAME_BAD;
    if (!prepare_to_decode(coder))
        return -ENOMEM;
    uint32_t difference = stored_crc(origin, frame, stored) ^ frame->stored_crc;
    if (difference == 0)
        return load_frame(coder, origin, frame, stored, plain) ? FRAME_SOUND : FRAME_BAD;

    /* Larger damage can look like one wrong bit, so the correction stands only if the plain bytes confirm it. */
    size_t bit = crc32c_wrong_bit(difference, frame->stored_bytes);
    if (bit / 8 == frame->stored_bytes)
        return FRAME_BAD;
    const uint8_t mask = (uint8_t)(1U << bit % 8);
    stored[bit / 8] ^= mask;
    if (!load_frame(coder, origin, frame, stored, plain)) {
        stored[bit / 8] ^= mask;
        return FRAME_BAD;
    }
    *wrong_byte = bit / 8;
    return FRAME_MENDED;
}

/* Decoding only a part */

uint32_t frame_stream_entries_before(const struct frame_stream *stream, uint32_t size)
{
    uint32_t rest = size % FRAME_STREAM_STEP;
    return stream->entries_before[size / FRAME_STREAM_STEP] +
           (uint32_t)count_delimiters(stream->bytes + size - rest, rest, (char)stream->delimiter);
}

/* Fills entries_before, and returns the number of delimiters. */
static uint32_t index_entries(struct frame_stream *stream, uint32_t size)
{
    uint32_t count = 0;
    for (uint32_t at = 0; at <= size; at += FRAME_STREAM_STEP) {
        stream->entries_before[at / FRAME_STREAM_STEP] = count;
        count += count_delimiters(stream->bytes + at, min_u64(size - at, FRAME_STREAM_STEP), (char)stream->delimiter);
    }
    return count;
}

/* Sets `to` to one section of a frame of records, and returns its size. Returns 0 if that fails. */
static uint32_t load_one_section(struct frame_coder *coder, const struct pack_frame *frame, const uint8_t *stored,
                                 enum section_name name, uint8_t *to, size_t room)
{
    uint64_t start = HEAD_BYTES;
    for (size_t i = 0; i < name; i++)
        start += load_le32(stored + AT_STORED_SIZES + 4 * i);
    uint32_t size = load_le32(stored + AT_SIZES + (size_t)4 * name);
    uint32_t stored_bytes = load_le32(stored + AT_STORED_SIZES + (size_t)4 * name);
    if (size > room || start + stored_bytes > frame->stored_bytes)
        return 0;
    return load_section(coder, stored + start, stored_bytes, to, size) ? size : 0;
}

static bool has_sound_records(const struct frame_origin *origin, const struct pack_frame *frame, const uint8_t *stored)
{
    return frame->stored_bytes >= HEAD_BYTES && frame->stored_bytes <= FRAME_STORED_MAX &&
           stored[AT_METHOD] == METHOD_RECORDS && load_le32(stored + AT_INDEX) == frame->index &&
           load_le32(stored + AT_STREAM_OFFSET) == frame->stream_offset &&
           stored_crc(origin, frame, stored) == frame->stored_crc;
}

int frame_decode_stream(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                        const uint8_t *stored, struct frame_stream *stream, size_t capacity)
{
    const int delimiter = origin_of_records(origin).delimiter;
    *stream = (struct frame_stream){.delimiter = (uint8_t)delimiter};
    if (delimiter == NO_DELIMITER || !has_sound_records(origin, frame, stored))
        return 0;
    if (!prepare_to_decode(coder))
        return -ENOMEM;
    struct frame_sections sections = {.record_count = load_le32(stored + AT_RECORD_COUNT),
                                      .times_bytes = load_le32(stored + AT_TIMES_BYTES)};
    sections.data[SECTION_COLUMNS] = coder->sections;
    sections.bytes[SECTION_COLUMNS] =
        load_one_section(coder, frame, stored, SECTION_COLUMNS, coder->sections, FRAME_PLAIN_MAX);
    stream->entry_count = sections_count_delimited(&sections);
    if (stream->entry_count == 0)
        return 0;
    uint32_t size = load_one_section(coder, frame, stored, SECTION_STREAM, stream->bytes, capacity - sizeof(*stream));
    if (size > 0 && crc32c(0, stream->bytes, size) == load_le32(stored + AT_STREAM_CRC) &&
        stream->bytes[size - 1] == delimiter && index_entries(stream, size) == stream->entry_count)
        stream->size = size;
    return 0;
}

size_t frame_decode_logged(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                           const uint8_t *stored, uint32_t index, size_t most, uint64_t *times_ns)
{
    if (index < frame->index || !has_sound_records(origin, frame, stored) || !prepare_to_decode(coder))
        return 0;
    struct frame_sections sections = {.record_count = load_le32(stored + AT_RECORD_COUNT)};
    size_t filled = 0;
    for (enum section_name name = SECTION_COLUMNS; name <= SECTION_METADATA; name++) {
        uint8_t *to = coder->sections + filled;
        sections.data[name] = to;
        sections.bytes[name] = load_one_section(coder, frame, stored, name, to, FRAME_PLAIN_MAX - filled);
        filled += sections.bytes[name];
    }
    return sections_read_logged(&sections, index - frame->index, most, times_ns);
}

bool frame_extract_stream(const struct frame_origin *origin, const struct pack_frame *frame, uint8_t *stored,
                          struct walrus_frame *stream)
{
    if (!has_sound_records(origin, frame, stored))
        return false;
    stream->stream_bytes = load_le32(stored + AT_SIZES);
    stream->stored_bytes = load_le32(stored + AT_STORED_SIZES);
    stream->crc = load_le32(stored + AT_STREAM_CRC);
    if (stream->stream_bytes > FRAME_PLAIN_MAX || stream->stored_bytes > frame->stored_bytes - HEAD_BYTES)
        return false;
    memmove(stored, stored + HEAD_BYTES, stream->stored_bytes);
    return true;
}
