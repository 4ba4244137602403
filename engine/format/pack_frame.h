/* pack_frame.h - a frame: a part of a plain block, compressed. docs/internals/format-pack.md, "Frames". */
#ifndef WALRUS_FORMAT_PACK_FRAME_H
#define WALRUS_FORMAT_PACK_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <walrus/walrus_daemon.h>

#define FRAME_PLAIN_MAX (512U << 10)
#define FRAME_STORED_MAX (FRAME_PLAIN_MAX + 64U)

/* What the pack's index says about a frame. */
struct pack_frame {
    uint32_t place; /* of its first byte in the plain block */
    uint32_t plain_bytes;
    uint32_t position; /* of its stored bytes in the pack */
    uint32_t stored_bytes;
    /* These three are those of the record in which the frame begins. */
    uint32_t index;
    uint32_t stream_offset;
    uint64_t time_ns;
    bool starts_entry; /* its first byte is the first of an entry's record */
    uint32_t stored_crc;
    uint32_t plain_crc;
};

/* What the frames of a block have in common. */
struct frame_origin {
    uint32_t seed; /* record_seed() of the block's salt */
    uint8_t framing;
    uint64_t first_sequence;
    bool stores_steps; /* for frame_encode(): the log has FORMAT_LOGGED_TIMES */
};

/* The memory that encoding or decoding needs, allocated at the first use. One thread at a time may use it. */
struct frame_coder;

/* NULL when out of memory. */
struct frame_coder *frame_coder_create(void);
void frame_coder_destroy(struct frame_coder *coder);

/*
 * Compresses frame->plain_bytes, from 1 to FRAME_PLAIN_MAX, with zstd's `level`. Any bytes can be encoded; whole valid
 * records shrink best. Sets stored_bytes and both checksums of the frame. The same input gives the same output.
 * Returns 0 or -ENOMEM.
 */
int frame_encode(struct frame_coder *coder, const struct frame_origin *origin, struct pack_frame *frame,
                 const uint8_t *plain, int level, uint8_t stored[FRAME_STORED_MAX]);

enum frame_verdict {
    FRAME_SOUND = 1,
    FRAME_MENDED, /* one stored bit was wrong; it is now corrected in `stored`, and `plain` is right */
    FRAME_BAD,
};

/*
 * Rebuilds frame->plain_bytes in `plain`, and trusts nothing in `stored`. Returns a verdict or -ENOMEM. After
 * FRAME_MENDED, *wrong_byte is the offset of the corrected byte in `stored`.
 */
int frame_decode(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                 uint8_t *stored, uint8_t *plain, size_t *wrong_byte);

#define FRAME_STREAM_STEP 4096U

/* The stream of a frame in which each entry ends at the next delimiter. */
struct frame_stream {
    uint32_t size; /* 0: the frame has no such stream */
    uint32_t entry_count;
    uint32_t entries_before[FRAME_PLAIN_MAX / FRAME_STREAM_STEP]; /* that end before each multiple of the step */
    uint8_t delimiter;
    _Alignas(16) uint8_t bytes[];
};

/*
 * Decodes and verifies only the stream, which is much faster than frame_decode(). `stream` has `capacity` bytes in all,
 * from sizeof(*stream) to FRAME_PLAIN_MAX. It trusts nothing in `stored`, and mends nothing. If stream->size is 0
 * afterwards, only frame_decode() can read or judge the frame. Returns 0 or -ENOMEM.
 */
int frame_decode_stream(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                        const uint8_t *stored, struct frame_stream *stream, size_t capacity);

/*
 * Decodes only the logged times of at most `most` entries, from the one with this index on, and returns their number.
 * It trusts nothing in `stored`. Returns 0 if the frame is not sound, or has no step for that entry.
 */
size_t frame_decode_logged(struct frame_coder *coder, const struct frame_origin *origin, const struct pack_frame *frame,
                           const uint8_t *stored, uint32_t index, size_t most, uint64_t *times_ns);

/*
 * Moves the stream's section to the start of `stored`, without decoding it. Sets all of `stream` but its place.
 * Returns false if only frame_decode() can read or judge the frame.
 */
struct walrus_frame;
bool frame_extract_stream(const struct frame_origin *origin, const struct pack_frame *frame, uint8_t *stored,
                          struct walrus_frame *stream);

/* The number of entries that end within the first `size` bytes. */
uint32_t frame_stream_entries_before(const struct frame_stream *stream, uint32_t size);

#endif
