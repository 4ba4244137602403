#include "store/pack/pack_builder.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <walrus/walrus.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/random.h"
#include "format/pack_index.h"
#include "store/block/block_scan.h"
#include "store/files/must.h"

/* Frames beyond these bytes are not kept, but encoded again when they are written. So memory stays bounded. */
#define KEPT_BYTES_MAX ((size_t)8 << 20)
#define SAMPLE_BYTES (64U << 10)
#define SPOT_COUNT 16U
#define SPOT_BYTES (4U << 10)
/* An entry leaves this much of its frame to the marks after it, so that the next frame starts with an entry. */
#define MARK_ROOM_BYTES 128U

struct pack_builder {
    struct frame_coder *coder;
    struct pack_source source;
    struct frame_origin origin;
    struct block_header header;
    struct scan_window window;
    struct pack_frame *frames;
    size_t frame_capacity;
    uint8_t *kept; /* the stored bytes of the first frames */
    size_t kept_bytes;
    size_t kept_capacity;
    uint32_t kept_count;
    uint64_t sound_end; /* the sequence after the verified entries */
    uint8_t plain[FRAME_PLAIN_MAX];
    uint8_t decoded[FRAME_PLAIN_MAX];
    uint8_t stored[FRAME_STORED_MAX];
};

struct pack_builder *pack_builder_create(void)
{
    struct pack_builder *builder = calloc(1, sizeof(*builder));
    if (!builder)
        return NULL;
    builder->coder = frame_coder_create();
    if (builder->coder)
        return builder;
    free(builder);
    return NULL;
}

void pack_builder_destroy(struct pack_builder *builder)
{
    if (!builder)
        return;
    frame_coder_destroy(builder->coder);
    free(builder->window.bytes);
    free(builder->frames);
    free(builder->kept);
    free(builder);
}

/* ---- cutting the block into frames ---- */

struct cutter {
    struct block_scan scan;
    uint32_t entry_count;
    struct expected_record next; /* the first record that was not verified yet */
    struct pack_frame frame;     /* the last one that was cut */
    bool is_in_batch;            /* the last verified record is an entry that waits for its mark */
};

static void begin_cutting(struct pack_builder *builder, struct cutter *cutter)
{
    const struct block_header *header = &builder->header;
    uint32_t first_place = block_header_bytes(header->name_bytes);
    *cutter = (struct cutter){.entry_count = (uint32_t)(builder->source.end_sequence - header->first_sequence),
                              .next.place = first_place,
                              .frame.place = first_place};
    block_scan_init(&cutter->scan, builder->source.file, builder->source.segment_offset, header->block_bytes,
                    builder->source.seed, &builder->window);
    cutter->scan.delimiter_bytes = header->framing == WALRUS_FRAMING_WRITE ? 0 : 1;
}

/* 1: the next record is valid and belongs in the pack; 0: it does not; below 0: negated errno. */
static int look_at_next(struct cutter *cutter, struct record_header *header)
{
    const struct expected_record *next = &cutter->next;
    int rc = block_scan_header(&cutter->scan, next->place, header);
    if (rc <= 0)
        return rc;
    if (header->index != next->index || header->stream_offset != next->stream_offset ||
        record_end_index(header) > cutter->entry_count)
        return 0;
    return block_scan_payload(&cutter->scan, next->place, header);
}

/* Takes whole records for a frame that begins at cutter->next, or one record that is too large for it. */
static int take_records(struct cutter *cutter, uint32_t most)
{
    struct pack_frame *frame = &cutter->frame;
    struct record_header header;
    int rc;
    while ((rc = look_at_next(cutter, &header)) > 0) {
        uint64_t taken = cutter->next.place - frame->place;
        uint64_t needed = record_total_bytes(&header) + (header.kind == RECORD_ENTRY ? MARK_ROOM_BYTES : 0);
        if (taken > 0 && taken + needed > most)
            break;
        if (taken == 0) {
            frame->index = header.index;
            frame->stream_offset = header.stream_offset;
            frame->time_ns = header.time_ns;
            frame->starts_entry = header.kind == RECORD_ENTRY;
        }
        cutter->is_in_batch = header.kind == RECORD_ENTRY && (header.flags & RECORD_IN_BATCH) != 0;
        cutter->next = block_scan_behind(&cutter->scan, cutter->next.place, &header);
    }
    return rc < 0 ? rc : 0;
}

/* 1: cutter->frame is the next frame; 0: no valid record is left; below 0: negated errno. */
static int cut_frame(struct cutter *cutter, uint32_t most)
{
    struct pack_frame *frame = &cutter->frame;
    frame->place += frame->plain_bytes;
    frame->starts_entry = false;
    int rc = frame->place == cutter->next.place ? take_records(cutter, most) : 0;
    frame->plain_bytes = (uint32_t)min_u64(cutter->next.place - frame->place, most);
    return rc < 0 ? rc : frame->plain_bytes > 0;
}

/* ---- encoding ---- */

static bool saves_enough(uint64_t pack_bytes, uint64_t block_bytes)
{
    return pack_bytes <= block_bytes - block_bytes / 8;
}

/* Reads the frame's plain bytes, and leaves its stored ones in builder->stored. */
static int encode_frame(struct pack_builder *builder, struct pack_frame *frame, int level)
{
    const struct pack_source *source = &builder->source;
    if (source->stops && atomic_load(source->stops) != 0)
        return -ECANCELED;
    int rc = io_read_padded(source->file, builder->plain, frame->plain_bytes, source->segment_offset + frame->place);
    return rc < 0 ? rc : frame_encode(builder->coder, &builder->origin, frame, builder->plain, level, builder->stored);
}

/*
 * Judges a block by one spot in each of its sixteenths. The spots lie at uneven distances, because entries that are all
 * alike could otherwise show the same part each time.
 */
static int try_spots(struct pack_builder *builder)
{
    uint64_t used_bytes = builder->source.used_bytes;
    uint64_t part_bytes = used_bytes / SPOT_COUNT;
    uint64_t expected = 0;
    for (uint64_t i = 0; i < SPOT_COUNT; i++) {
        uint64_t place = i * part_bytes + random_mix(i + 1) % (part_bytes - SPOT_BYTES);
        struct pack_frame spot = {.place = (uint32_t)place, .plain_bytes = SPOT_BYTES};
        int rc = encode_frame(builder, &spot, PACK_LEVEL_FAST);
        if (rc < 0)
            return rc;
        expected += part_bytes * spot.stored_bytes / SPOT_BYTES;
    }
    /* The estimate can be wrong by one part, and a needless attempt costs less than a block that stays plain. */
    expected -= min_u64(expected, part_bytes);
    return saves_enough(expected, builder->header.block_bytes) ? PACK_READY : PACK_SAVES_LITTLE;
}

/* Judges a large block by samples, so that data which does not shrink costs little. Its first entries mostly suffice.
 */
static int try_sample(struct pack_builder *builder)
{
    struct cutter cutter;
    if (builder->source.used_bytes < (uint64_t)4 * SAMPLE_BYTES)
        return PACK_READY;
    begin_cutting(builder, &cutter);
    cutter.scan.read_bytes = SAMPLE_BYTES;
    int rc = cut_frame(&cutter, SAMPLE_BYTES);
    if (rc <= 0)
        return rc < 0 ? rc : PACK_UNSOUND;
    if (cutter.frame.plain_bytes < SAMPLE_BYTES / 4)
        return PACK_READY; /* a small entry before a large one says little */
    rc = encode_frame(builder, &cutter.frame, PACK_LEVEL_FAST);
    if (rc < 0)
        return rc;
    uint64_t expected = builder->source.used_bytes * cutter.frame.stored_bytes / cutter.frame.plain_bytes;
    return saves_enough(expected, builder->header.block_bytes) ? PACK_READY : try_spots(builder);
}

/* The plain block will be freed, so no fault of the encoder, or of the memory, may go unnoticed. */
static int compare_decoded(struct pack_builder *builder, const struct pack_frame *frame)
{
    size_t wrong_byte;
    int verdict = frame_decode(builder->coder, &builder->origin, frame, builder->stored, builder->decoded, &wrong_byte);
    if (verdict < 0)
        return verdict;
    return verdict == FRAME_SOUND && memcmp(builder->plain, builder->decoded, frame->plain_bytes) == 0 ? 0 : -EBADMSG;
}

static int add_frame(struct pack_builder *builder, uint32_t number, const struct pack_frame *cut)
{
    if (number == PACK_FRAMES_MAX)
        return -EFBIG;
    if (!ARRAY_RESERVE(&builder->frames, &builder->frame_capacity, (size_t)number + 1))
        return -ENOMEM;
    struct pack_frame *frame = &builder->frames[number];
    *frame = *cut;
    int rc = encode_frame(builder, frame, builder->source.level);
    if (rc == 0)
        rc = compare_decoded(builder, frame);
    if (rc < 0)
        return rc;
    size_t kept_bytes = builder->kept_bytes + frame->stored_bytes;
    if (builder->kept_count < number || kept_bytes > KEPT_BYTES_MAX)
        return 0;
    if (!ARRAY_RESERVE(&builder->kept, &builder->kept_capacity, kept_bytes))
        return -ENOMEM;
    memcpy(builder->kept + builder->kept_bytes, builder->stored, frame->stored_bytes);
    builder->kept_bytes = kept_bytes;
    builder->kept_count++;
    return 0;
}

/* Turns the header of the plain block into that of the pack. */
static int describe_pack(struct pack_builder *builder, const struct cutter *cutter, uint32_t frame_count)
{
    struct block_header *header = &builder->header;
    uint32_t header_bytes = block_header_bytes(header->name_bytes);
    uint64_t size = header_bytes + pack_index_bytes(frame_count) + pack_trailer_bytes(header_bytes, frame_count);
    for (uint32_t i = 0; i < frame_count; i++)
        size += builder->frames[i].stored_bytes;
    size = round_up(size, BLOCK_ALIGNMENT);
    if (!saves_enough(size, header->block_bytes))
        return PACK_SAVES_LITTLE;
    uint64_t plain_bytes = round_up(cutter->next.place + BLOCK_RESERVE_BYTES, BLOCK_ALIGNMENT);
    header->pack = (struct pack_summary){.plain_bytes = (uint32_t)min_u64(plain_bytes, header->block_bytes),
                                         .frame_count = frame_count,
                                         .entry_count = cutter->entry_count,
                                         .stream_bytes = (uint32_t)cutter->next.stream_offset};
    header->block_bytes = size;
    return PACK_READY;
}

/* 1: the last batch has its mark, or goes on in the next block; 0: the mark is damaged; below 0: negated errno. */
static int ends_soundly(struct cutter *cutter)
{
    return cutter->is_in_batch ? block_scan_is_zero(&cutter->scan, cutter->next.place) : 1;
}

static int encode_frames(struct pack_builder *builder)
{
    struct cutter cutter;
    struct expected_record done = {0};
    uint32_t count = 0;
    int rc;
    begin_cutting(builder, &cutter);
    while ((rc = cut_frame(&cutter, FRAME_PLAIN_MAX)) > 0) {
        rc = add_frame(builder, count++, &cutter.frame);
        if (rc < 0)
            break;
        const struct pack_progress progress = {
            .plain_bytes = cutter.frame.plain_bytes,
            .entry_count = cutter.next.index - done.index,
            .stream_bytes = min_u64(cutter.next.stream_offset - done.stream_offset, cutter.frame.plain_bytes)};
        done.index += progress.entry_count;
        done.stream_offset += progress.stream_bytes;
        if (builder->source.after_frame)
            builder->source.after_frame(builder->source.context, &progress);
    }
    builder->sound_end = builder->header.first_sequence + cutter.next.index;
    if (rc == 0 && cutter.next.index == cutter.entry_count)
        rc = ends_soundly(&cutter);
    if (rc < 0)
        return rc;
    return rc > 0 ? describe_pack(builder, &cutter, count) : PACK_UNSOUND;
}

int pack_builder_encode(struct pack_builder *builder, const struct pack_source *source)
{
    struct block_header *header = &builder->header;
    uint8_t bytes[BLOCK_HEADER_MAX];
    builder->source = *source;
    builder->kept_bytes = 0;
    builder->kept_count = 0;
    builder->sound_end = 0;
    scan_window_forget(&builder->window);
    int rc = io_read_padded(source->file, bytes, sizeof(bytes), source->segment_offset);
    if (rc < 0)
        return rc;
    if (!block_header_decode(bytes, sizeof(bytes), header) || block_header_is_pack(header) ||
        record_seed(header->salt) != source->seed || source->end_sequence <= header->first_sequence ||
        source->end_sequence - header->first_sequence > header->block_bytes)
        return PACK_UNSOUND;
    builder->origin =
        (struct frame_origin){source->seed, header->framing, header->first_sequence, source->stores_steps};
    int outcome = try_sample(builder);
    return outcome == PACK_READY ? encode_frames(builder) : outcome;
}

const struct block_header *pack_builder_header(const struct pack_builder *builder)
{
    return &builder->header;
}

uint64_t pack_builder_sound_end(const struct pack_builder *builder)
{
    return builder->sound_end;
}

/* ---- writing ---- */

static int write_frames(struct pack_builder *builder, struct io_file *file, uint64_t offset)
{
    int rc = io_full_write_bytes(file, builder->kept, builder->kept_bytes, offset);
    offset += builder->kept_bytes;
    for (uint32_t i = builder->kept_count; rc == 0 && i < builder->header.pack.frame_count; i++) {
        const struct pack_frame *compared = &builder->frames[i];
        struct pack_frame again = *compared;
        rc = encode_frame(builder, &again, builder->source.level);
        if (rc == 0 && (again.stored_bytes != compared->stored_bytes || again.stored_crc != compared->stored_crc))
            rc = -EBADMSG;
        if (rc == 0)
            rc = io_full_write_bytes(file, builder->stored, again.stored_bytes, offset);
        offset += again.stored_bytes;
    }
    MUST(rc < 0 || offset <= builder->header.segment_offset + builder->header.block_bytes);
    return rc;
}

int pack_builder_write(struct pack_builder *builder, struct io_file *file, uint64_t segment_id, uint64_t segment_offset)
{
    struct block_header *header = &builder->header;
    MUST(block_header_is_pack(header) && builder->sound_end == builder->source.end_sequence);
    uint32_t header_bytes = block_header_bytes(header->name_bytes);
    uint32_t index_bytes = pack_index_bytes(header->pack.frame_count);
    uint32_t trailer_bytes = pack_trailer_bytes(header_bytes, header->pack.frame_count);
    uint8_t *trailer = malloc(trailer_bytes);
    if (!trailer)
        return -ENOMEM;
    header->segment_id = segment_id;
    header->segment_offset = segment_offset;
    pack_trailer_encode(header, builder->frames, trailer); /* it begins with the index */
    int rc = io_full_write_bytes(file, trailer, index_bytes, segment_offset + header_bytes);
    if (rc == 0)
        rc = write_frames(builder, file, segment_offset + header_bytes + index_bytes);
    if (rc == 0)
        rc = io_full_write_bytes(file, trailer, trailer_bytes, segment_offset + header->block_bytes - trailer_bytes);
    free(trailer);
    return rc;
}
