#include "store/backup/pack_reader.h"

#include <stdlib.h>
#include <string.h>

#include "format/record_header.h"

struct io_file *pack_reader_open(struct pack_reader *reader, const struct pack_place *place)
{
    pack_reader_close(reader);
    frame_cache_init(&reader->cache);
    pack_view_init(&reader->view, &reader->cache, place);
    reader->is_open = true;
    return &reader->view.file;
}

void pack_reader_close(struct pack_reader *reader)
{
    if (reader->is_open)
        frame_cache_fini(&reader->cache);
    reader->is_open = false;
}

bool pack_read_header(struct io_file *file, uint64_t offset, struct block_header *header)
{
    uint8_t bytes[BLOCK_HEADER_MAX];
    return io_read_padded(file, bytes, sizeof(bytes), offset) == 0 && block_header_decode(bytes, sizeof(bytes), header);
}

/* ---- the check ---- */

#define INDEX_BYTES_MAX (PACK_FRAMES_MAX * PACK_ITEM_BYTES + 8)
#define TRAILER_BYTES_MAX (INDEX_BYTES_MAX + BLOCK_HEADER_MAX + PACK_FOOTER_BYTES)

_Static_assert(TRAILER_BYTES_MAX >= FRAME_STORED_MAX, "a buffer for the trailer must also hold a frame");

struct check {
    struct io_file *file;
    uint64_t offset;
    const struct block_header *header;
    struct frame_coder *coder;
    struct pack_frame frames[PACK_FRAMES_MAX];
    uint8_t stored[TRAILER_BYTES_MAX];
    uint8_t rebuilt[TRAILER_BYTES_MAX];
};

static bool read_stored(struct check *check, uint64_t position, size_t size)
{
    return io_full_read(check->file, check->stored, size, check->offset + position) == 0;
}

/* Fills check->frames. */
static bool has_index_and_trailer(struct check *check)
{
    const struct block_header *header = check->header;
    uint32_t header_bytes = block_header_bytes(header->name_bytes);
    uint32_t trailer_bytes = pack_trailer_bytes(header_bytes, header->pack.frame_count);
    if (!read_stored(check, header_bytes, pack_index_bytes(header->pack.frame_count)) ||
        !pack_index_decode(header, check->stored, check->frames))
        return false;
    pack_trailer_encode(header, check->frames, check->rebuilt);
    return read_stored(check, header->block_bytes - trailer_bytes, trailer_bytes) &&
           memcmp(check->stored, check->rebuilt, trailer_bytes) == 0;
}

static enum pack_state check_frames(struct check *check)
{
    const struct block_header *header = check->header;
    const struct frame_origin origin = {record_seed(header->salt), header->framing, header->first_sequence};
    enum pack_state state = PACK_INTACT;
    for (uint32_t i = 0; i < header->pack.frame_count; i++) {
        const struct pack_frame *frame = &check->frames[i];
        size_t wrong_byte = 0;
        if (!read_stored(check, frame->position, frame->stored_bytes))
            return PACK_FLAWED;
        int verdict = frame_decode(check->coder, &origin, frame, check->stored, check->rebuilt, &wrong_byte);
        if (verdict == FRAME_BAD)
            state = PACK_HAS_BAD_FRAME;
        else if (verdict != FRAME_SOUND)
            return PACK_FLAWED;
    }
    return state;
}

enum pack_state pack_check(struct io_file *file, uint64_t offset, const struct block_header *header)
{
    struct check *check = block_header_is_pack(header) ? malloc(sizeof(*check)) : NULL;
    if (!check)
        return PACK_FLAWED;
    check->file = file;
    check->offset = offset;
    check->header = header;
    check->coder = frame_coder_create();
    enum pack_state state = check->coder && has_index_and_trailer(check) ? check_frames(check) : PACK_FLAWED;
    frame_coder_destroy(check->coder);
    free(check);
    return state;
}
